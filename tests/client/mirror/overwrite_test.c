/*
 * overwrite_test - a table for each decision, with a reason in each row.
 */
#include "client/backups/rollback.h"
#include "client/mirror/overwrite.h"
#include "tests/check.h"

static void
expect_row(const char *why, bool holds)
{
    if (!holds)
        fprintf(stderr, "row: %s\n", why);
    check(holds);
}

static void
a_copy_replaces_only_a_file_that_differs(void)
{
    static const struct {
        const char *why;
        struct copy_facts facts;
        enum copy_action expected;
    } rows[] = {
        { "a new file", { .source = TYPE_FILE }, COPY_CREATE },
        { "a new directory", { .source = TYPE_DIRECTORY }, COPY_CREATE },
        { "two directories merge, whatever their times",
            { .source = TYPE_DIRECTORY, .target = TYPE_DIRECTORY }, COPY_KEEP },
        { "a file would destroy a tree", { .source = TYPE_FILE, .target = TYPE_DIRECTORY },
            COPY_BLOCKED },
        { "a directory would destroy a file", { .source = TYPE_DIRECTORY, .target = TYPE_FILE },
            COPY_BLOCKED },
        { "a link is never entered", { .source = TYPE_DIRECTORY, .target = TYPE_LINK },
            COPY_BLOCKED },
        { "a different size needs no read", { TYPE_FILE, TYPE_FILE, .has_same_time = true },
            COPY_REPLACE },
        { "a different time needs no read", { TYPE_FILE, TYPE_FILE, .has_same_size = true },
            COPY_REPLACE },
        { "a program can set a time back",
            { TYPE_FILE, TYPE_FILE, .has_same_size = true, .has_same_time = true },
            COPY_REPLACE_IF_DIFFERENT },
        { "two links are compared by their targets",
            { TYPE_LINK, TYPE_LINK, .has_same_size = true, .has_same_time = true },
            COPY_REPLACE_IF_DIFFERENT },
        { "a file with the text of a link is no link",
            { TYPE_LINK, TYPE_FILE, .has_same_size = true, .has_same_time = true }, COPY_REPLACE },
        { "a link with the text of a file is no file",
            { TYPE_FILE, TYPE_LINK, .has_same_size = true, .has_same_time = true }, COPY_REPLACE },
        { "a pipe cannot be read for a comparison",
            { TYPE_FILE, TYPE_SPECIAL, .has_same_size = true, .has_same_time = true },
            COPY_REPLACE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, overwrite_for_copy(rows[i].facts) == rows[i].expected);
}

static void
a_rollback_replaces_only_a_file_that_the_backup_has(void)
{
    static const struct {
        const char *why;
        struct rollback_facts facts;
        enum rollback_action expected;
    } rows[] = {
        { "--overwrite removes no tree",
            { .may_overwrite = true, .is_directory = true, .has_same_size = true },
            ROLLBACK_KEEP_DIRECTORY },
        { "an equal size does not show equal content", { .has_same_size = true },
            ROLLBACK_COMPARE_EARLIER },
        { "a repeated restore is no error", { .has_same_size = true, .earlier = CONTENT_SAME },
            ROLLBACK_UNCHANGED },
        { "an equal file is not written again",
            { .may_overwrite = true, .has_same_size = true, .earlier = CONTENT_SAME },
            ROLLBACK_UNCHANGED },
        { "a different size needs no read", { .has_same_size = false }, ROLLBACK_KEEP_CHANGED },
        { "an edit stays without --overwrite",
            { .has_same_size = true, .earlier = CONTENT_DIFFERENT }, ROLLBACK_KEEP_CHANGED },
        { "--overwrite alone is not enough", { .may_overwrite = true }, ROLLBACK_COMPARE_BACKUP },
        { "the present version would be lost",
            { .may_overwrite = true, .backup = CONTENT_DIFFERENT }, ROLLBACK_KEEP_ONLY_COPY },
        { "the only copy is set aside",
            { .may_overwrite = true, .may_set_aside = true, .backup = CONTENT_DIFFERENT },
            ROLLBACK_SET_ASIDE },
        { "the backup keeps the present version", { .may_overwrite = true, .backup = CONTENT_SAME },
            ROLLBACK_REPLACE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, rollback_decide(rows[i].facts) == rows[i].expected);
}

static void
a_rename_replaces_a_file_only_with_a_complete_copy(void)
{
    static const struct {
        const char *why;
        struct rename_facts facts;
        enum rename_action expected;
    } rows[] = {
        { "an editor has written the old name again",
            { .is_stored = true, .is_stored_complete = true }, RENAME_SKIP },
        { "the server has no file to rename", { .has_moved_locally = true }, RENAME_SKIP },
        { "the server has only a part of the file",
            { .has_moved_locally = true, .is_stored = true }, RENAME_IF_TARGET_IS_FREE },
        { "the rename saves an upload",
            { .has_moved_locally = true, .is_stored = true, .is_stored_complete = true },
            RENAME_AND_REPLACE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, overwrite_for_rename(rows[i].facts) == rows[i].expected);
}

static const struct test tests[] = {
    { "a copy replaces only a file that differs", a_copy_replaces_only_a_file_that_differs },
    { "a rollback replaces only a file that the backup has",
        a_rollback_replaces_only_a_file_that_the_backup_has },
    { "a rename replaces a file only with a complete copy",
        a_rename_replaces_a_file_only_with_a_complete_copy },
};

TEST_MAIN(tests)
