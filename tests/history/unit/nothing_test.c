#include "tests/check.h"
#include "tests/history/support/trial.h"

/* A write of /d/a was acknowledged at 20. From 30 to 40, a removal of /d/a finds no file. */
static const struct row {
    const char *why;
    size_t violations;
    const char *begin, *end; /* of a further operation, or NULL */
} rows[] = {
    { "it cannot be gone by itself", 1, NULL, NULL },
    { "another path went", 1, "b 21 2 2 remove 0 /d/b -", "e 22 2 done 2 0 0 none" },
    { "it went before the write", 1, "b 5 2 2 remove 0 /d/a -", "e 8 2 done 1 0 0 none" },
    { "that one found nothing, either, and is wrong itself", 2, "b 21 2 2 remove 0 /d/a -",
        "e 22 2 done 0 0 0 none" },
    { "that was refused", 1, "b 21 2 2 remove_tree 0 /d -", "e 22 2 refused 0 0 0 busy" },
    { "it began after the answer", 1, "b 41 2 2 remove_tree 0 /d -", "e 42 2 done 9 0 0 none" },
    { "its directory went", 0, "b 21 2 2 remove_tree 0 /d -", "e 22 2 done 9 0 0 none" },
    { "its directory moved", 0, "b 21 2 2 rename 0 /d /e", "e 22 2 done 9 0 0 none" },
    { "something moved there", 0, "b 21 2 2 rename 0 /e /d", "e 22 2 done 9 0 0 none" },
    { "another removal was at it", 0, "b 39 2 2 remove 0 /d/a -", "e 50 2 done 9 0 0 none" },
    { "an old one may have come late", 0, "b 5 2 2 remove 0 /d/a -", NULL },
};

static void
nothing_is_found_only_where_nothing_can_be(void)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct row *row = &rows[i];
        size_t found;

        trial_begin();
        says("b 10 1 1 put 20 /d/a -");
        says("e 20 1 done 5 0 0 none");
        if (row->begin)
            says(row->begin);
        if (row->end)
            says(row->end);
        says("b 30 3 3 remove 0 /d/a -");
        says("e 40 3 done 0 0 0 none");
        trial_replay();
        found = trial.verdict.counts[RULE_IMPOSSIBLE];
        trial_end();
        if (found != row->violations)
            fprintf(stderr, "%s: %zu\n", row->why, found);
        check(found == row->violations);
    }
}

static const struct test tests[] = {
    { "nothing is found only where nothing can be", nothing_is_found_only_where_nothing_can_be },
};

TEST_MAIN(tests)
