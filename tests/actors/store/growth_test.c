#include "actors/store/append/growth.h"

#include "tests/check.h"

/* Gives the two pieces to a proof for the content "head tail". */
static bool
accepts(const char *first, const char *last)
{
    static const char content[] = "head tail";
    static struct prefixes prefixes;
    uint8_t hash[CONTENT_HASH_BYTES];
    const struct change change = { .path = "/log", .hash = hash };
    struct growth *proof = growth_new(&prefixes, change.path, NULL, strlen(content));
    bool is_accepted;

    content_hash_of(view_of(content), hash);
    check(growth_add(proof, &prefixes, &change, view_of(first)));
    is_accepted = growth_add(proof, &prefixes, &change, view_of(last));
    growth_free(&proof);
    prefixes_forget(&prefixes, NULL);
    return is_accepted;
}

static void
the_last_bytes_need_the_hash_of_the_change(void)
{
    check(accepts("head ", "tail"));
    check(!accepts("HEAD ", "tail"));
    check(!accepts("head ", "TAIL"));
    check(!accepts("head ", ""));
}

static const struct test tests[] = {
    { "the last bytes need the hash of the change", the_last_bytes_need_the_hash_of_the_change },
};

TEST_MAIN(tests)
