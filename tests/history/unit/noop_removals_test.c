#include "tests/check.h"
#include "tests/history/support/fixture.h"

/* A write of /d/a was acknowledged at 20. From 30 to 40, a removal of /d/a finds no file. */
static const struct row {
    const char *why;
    size_t violations;
    const char *begin, *end; /* of a further operation, or NULL */
} rows[] = {
    { "no other removal", 1, NULL, NULL },
    { "another path was removed", 1, "b 21 2 2 remove 0 /d/b -", "e 22 2 done 2 0 0 none" },
    { "a removal before the write", 1, "b 5 2 2 remove 0 /d/a -", "e 8 2 done 1 0 0 none" },
    { "a second removal also finds no file", 2, "b 21 2 2 remove 0 /d/a -",
        "e 22 2 done 0 0 0 none" },
    { "a refused removal", 1, "b 21 2 2 remove_tree 0 /d -", "e 22 2 refused 0 0 0 busy" },
    { "a removal after the answer", 1, "b 41 2 2 remove_tree 0 /d -", "e 42 2 done 9 0 0 none" },
    { "the directory was removed", 0, "b 21 2 2 remove_tree 0 /d -", "e 22 2 done 9 0 0 none" },
    { "its directory moved", 0, "b 21 2 2 rename 0 /d /e", "e 22 2 done 9 0 0 none" },
    { "the directory was replaced", 0, "b 21 2 2 rename 0 /e /d", "e 22 2 done 9 0 0 none" },
    { "a concurrent removal", 0, "b 39 2 2 remove 0 /d/a -", "e 50 2 done 9 0 0 none" },
    { "an unanswered removal may be late", 0, "b 5 2 2 remove 0 /d/a -", NULL },
};

static void
a_removal_finds_no_file_only_if_the_file_may_be_gone(void)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct row *row = &rows[i];
        size_t found;

        fixture_begin();
        add_line("b 10 1 1 put 20 /d/a -");
        add_line("e 20 1 done 5 0 0 none");
        if (row->begin)
            add_line(row->begin);
        if (row->end)
            add_line(row->end);
        add_line("b 30 3 3 remove 0 /d/a -");
        add_line("e 40 3 done 0 0 0 none");
        fixture_replay();
        found = fixture.violations.counts[RULE_IMPOSSIBLE];
        fixture_end();
        if (found != row->violations)
            fprintf(stderr, "%s: %zu\n", row->why, found);
        check(found == row->violations);
    }
}

static const struct test tests[] = {
    { "a removal finds no file only if the file may be gone",
        a_removal_finds_no_file_only_if_the_file_may_be_gone },
};

TEST_MAIN(tests)
