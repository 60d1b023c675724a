/*
 * safeguards_test - a table for each decision, with a reason in each row.
 */
#include "cli/setup/safeguards.h"
#include "tests/check.h"

static void
expect_row(const char *why, bool holds)
{
    if (!holds)
        fprintf(stderr, "row: %s\n", why);
    check(holds);
}

static void
a_move_skips_only_the_records_of_a_place(void)
{
    static const struct {
        const char *why;
        const char *path;
        bool expected;
    } rows[] = {
        { "a file of a user", "/default/resources/a.txt", false },
        { "OpenViking needs its accounts", "/_system/accounts.json", false },
        { "a lock of a stopped server", "/default/resources/.path.ovlock", true },
        { "a record for the old backups", "/_system/.multiwrite.global.json", true },
        { "the queue for the old backups", "/_system/_system/partitions", true },
        { "the encryption of the old place", "/backend_meta.json", true },
        { "a user's file with that name", "/default/resources/backend_meta.json", false },
        { "a directory of the file system", "/lost+found", true },
        { "a user's directory with that name", "/default/resources/lost+found", false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, safeguard_move_skips(rows[i].path) == rows[i].expected);
}

static void
a_move_removes_only_a_bucket_that_was_never_used(void)
{
    static const struct {
        const char *why;
        enum snapshot_presence snapshot;
        enum old_bucket_action expected;
    } rows[] = {
        { "the bucket is half a copy", SNAPSHOT_ABSENT, OLD_BUCKET_REMOVE },
        { "OpenViking may have written there", SNAPSHOT_PRESENT, OLD_BUCKET_SET_ASIDE },
        { "a failed lookup is no absence", SNAPSHOT_UNKNOWN, OLD_BUCKET_SET_ASIDE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, safeguard_old_bucket(rows[i].snapshot) == rows[i].expected);
}

static void
only_a_complete_snapshot_replaces_the_old_snapshot(void)
{
    static const struct {
        const char *why;
        struct snapshot_facts facts;
        enum snapshot_action expected;
    } rows[] = {
        { "a piece is missing", { .had_index = true, .has_index = true }, SNAPSHOT_INCOMPLETE },
        { "the disk of the index may be absent", { .is_complete = true, .had_index = true },
            SNAPSHOT_LACKS_INDEX },
        { "the installation never had an index", { .is_complete = true }, SNAPSHOT_REPLACE },
        { "an idle server causes no write",
            { .is_complete = true, .had_index = true, .has_index = true, .is_unchanged = true },
            SNAPSHOT_UNCHANGED },
        { "the index has changed", { .is_complete = true, .had_index = true, .has_index = true },
            SNAPSHOT_REPLACE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, safeguard_snapshot(rows[i].facts) == rows[i].expected);
}

static void
an_export_rewrites_only_unreadable_system_files(void)
{
    static const struct {
        const char *why;
        struct export_facts facts;
        enum export_action expected;
    } rows[] = {
        { "a readable file of a client", { .is_readable = true }, EXPORT_KEEP },
        { "a readable system file", { .is_readable = true, .is_system = true, .has_keys = true },
            EXPORT_KEEP },
        { "only the server changes a client's file", { .has_keys = true }, EXPORT_REFUSE },
        { "no key can decrypt the file", { .is_system = true }, EXPORT_REFUSE },
        { "the server never converts a system file", { .is_system = true, .has_keys = true },
            EXPORT_REWRITE },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, safeguard_export(rows[i].facts) == rows[i].expected);
}

static void
a_promotion_loses_changes_only_with_consent(void)
{
    static const struct {
        const char *why;
        struct promotion_facts facts;
        enum promotion_action expected;
    } rows[] = {
        { "the files of a stopped node are unknown",
            { .has_files = true, .has_every_change = true }, PROMOTION_NOT_RUNNING },
        { "--accept-loss does not give up all files",
            { .is_running = true, .any_node_has_files = true, .accepts_loss = true },
            PROMOTION_EMPTY },
        { "the files may be on a missing node",
            { .is_running = true, .has_record = true, .accepts_loss = true }, PROMOTION_EMPTY },
        { "a member of an empty cluster",
            { .is_running = true,
                .was_member = true,
                .has_every_change = true,
                .has_record = true },
            PROMOTION_ALLOWED },
        { "the first node of a new cluster", { .is_running = true, .has_every_change = true },
            PROMOTION_ALLOWED },
        { "acknowledged changes may be missing",
            { .is_running = true,
                .has_files = true,
                .any_node_has_files = true,
                .has_record = true },
            PROMOTION_LOSES_CHANGES },
        { "the operator accepts that loss",
            { .is_running = true,
                .has_files = true,
                .any_node_has_files = true,
                .has_record = true,
                .accepts_loss = true },
            PROMOTION_ALLOWED },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, safeguard_promotion(rows[i].facts) == rows[i].expected);
}

static const struct test tests[] = {
    { "a move skips only the records of a place", a_move_skips_only_the_records_of_a_place },
    { "a move removes only a bucket that was never used",
        a_move_removes_only_a_bucket_that_was_never_used },
    { "only a complete snapshot replaces the old snapshot",
        only_a_complete_snapshot_replaces_the_old_snapshot },
    { "an export rewrites only unreadable system files",
        an_export_rewrites_only_unreadable_system_files },
    { "a promotion loses changes only with consent", a_promotion_loses_changes_only_with_consent },
};

TEST_MAIN(tests)
