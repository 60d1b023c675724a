#include "base/crypto/keys.h"
#include "base/disk.h"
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

/* Version 1.0 and OpenViking write no newline. */
static void
a_new_key_file_ends_with_a_newline_that_is_optional(void)
{
    char directory[] = "/tmp/keys-XXXXXX", *text;
    struct keys *with, *without;
    struct report report;

    check(mkdtemp(directory) && chdir(directory) == 0);
    check(keys_make("key", &report) == DONE && keys_read("key", &with, &report) == DONE);
    text = disk_read_file("key", 100, NULL);
    check(text && strcmp(text + 2 * KEY_BYTES, "\n") == 0);
    check(truncate("key", 2 * KEY_BYTES) == 0 && keys_read("key", &without, &report) == DONE);
    check(keys_id(with, 0) == keys_id(without, 0));
    keys_free(&with);
    keys_free(&without);
    free(text);
    check(unlink("key") == 0 && chdir("/") == 0 && rmdir(directory) == 0);
}

static const struct test tests[] = {
    { "a new key file ends with a newline that is optional",
        a_new_key_file_ends_with_a_newline_that_is_optional },
    { "no rotation makes an old key unusable", no_rotation_makes_an_old_key_unusable },
};

TEST_MAIN(tests)
