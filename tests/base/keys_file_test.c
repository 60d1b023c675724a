#include "base/crypto/keys.h"
#include "tests/check.h"

#include <stdlib.h>
#include <unistd.h>

static bool
has(const struct keys *keys, uint64_t id)
{
    for (unsigned i = 0; i < keys_count(keys); i++)
        if (keys_id(keys, i) == id)
            return true;
    return false;
}

/* Files that were encrypted with the first key may still exist. */
static void
no_rotation_makes_an_old_key_unusable(void)
{
    char directory[] = "/tmp/keys-XXXXXX";
    uint64_t ids[ROOTS_MAX + 1];
    enum outcome outcome;
    struct report report;
    unsigned made = 0;

    check(mkdtemp(directory) && chdir(directory) == 0);
    for (outcome = keys_make("key", &report); outcome == DONE;
         outcome = keys_rotate("key", &report)) {
        struct keys *keys;

        check(made < ROOTS_MAX && keys_read("key", &keys, &report) == DONE);
        ids[made++] = keys_id(keys, 0);
        for (unsigned i = 0; i < made; i++)
            check(has(keys, ids[i]));
        keys_free(&keys);
    }
    check(made == ROOTS_MAX && outcome == REFUSED && report.cause == CAUSE_TOO_LARGE);
    check(unlink("key") == 0 && unlink("key.retired") == 0);
    check(chdir("/") == 0 && rmdir(directory) == 0);
}

static const struct test tests[] = {
    { "no rotation makes an old key unusable", no_rotation_makes_an_old_key_unusable },
};

TEST_MAIN(tests)
