#include "gateway/files/staging.h"
#include "tests/check.h"

static const struct row {
    enum presence source, replaced, target;
    enum staging_cleanup cleanup;
    const char *why;
} rows[] = {
    { IS_DIRECTORY, IS_ABSENT, IS_DIRECTORY, CLEANUP_NOTHING, "a crash before the first rename" },
    { IS_ABSENT, IS_ABSENT, IS_UNKNOWN, CLEANUP_NOTHING,
        "no old tree, so the target is irrelevant" },
    { IS_DIRECTORY, IS_DIRECTORY, IS_ABSENT, CLEANUP_PUT_BACK, "a crash between the renames" },
    { IS_ABSENT, IS_DIRECTORY, IS_ABSENT, CLEANUP_PUT_BACK, "only the old tree is left" },
    { IS_ABSENT, IS_DIRECTORY, IS_DIRECTORY, CLEANUP_REMOVE, "both renames are done" },
    { IS_ABSENT, IS_FILE, IS_DIRECTORY, CLEANUP_REMOVE, "a directory has replaced a file" },
    { IS_DIRECTORY, IS_DIRECTORY, IS_DIRECTORY, CLEANUP_KEEP, "a client has created the target" },
    { IS_FILE, IS_DIRECTORY, IS_FILE, CLEANUP_KEEP, "the same while a file was moved" },
    { IS_UNKNOWN, IS_DIRECTORY, IS_DIRECTORY, CLEANUP_LATER, "the source may still exist" },
    { IS_ABSENT, IS_UNKNOWN, IS_DIRECTORY, CLEANUP_LATER, "an old tree may exist" },
    { IS_ABSENT, IS_DIRECTORY, IS_UNKNOWN, CLEANUP_LATER, "the target may be missing" },
};

static void
only_a_complete_replacement_removes_the_old_tree(void)
{
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        const enum staging_cleanup cleanup =
            staging_decide_cleanup(row->source, row->replaced, row->target);

        if (cleanup != row->cleanup)
            fprintf(stderr, "%s\n", row->why);
        check(cleanup == row->cleanup);
    }
}

static const struct test tests[] = {
    { "only a complete replacement removes the old tree",
        only_a_complete_replacement_removes_the_old_tree },
};

TEST_MAIN(tests)
