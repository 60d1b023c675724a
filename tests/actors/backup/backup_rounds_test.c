/* What a round or a group of the intake log makes durable is enough for a crash right after it. */

#include "base/fault/fault.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

static const struct message_offer awaited = { .awaited = true },
                                  awaited_inlined = { .awaited = true, .inlined = true };

/* Begin with a retention of zero. The time stands still, so only an awaited row starts a round. */
static void
begin_without_timers(void)
{
    begin_with_keep_days(0);
    send_to_backup((struct message){ .tag = RETRY_NOW }, view_of(""));
    while (reported.saved < 1)
        receive_report();
    frozen_ns = monotonic_ns();
    send_to_backup((struct message){ .tag = TUNE,
                       .tune = { .window_bytes = 1 << 20,
                           .flush_delay_ms = HOUR_MS,
                           .flush_items = ROWS_MAX } },
        view_of(""));
}

static void
end_without_timers(void)
{
    frozen_ns = 0;
    end_backup();
}

/* Cause a round with a segment. The row that it announces never gets its content. */
static void
write_segment(const char *path)
{
    offer_file(++position, path, path, awaited);
    for (reported.pull = 0; !reported.pull;)
        receive_report();
}

/* Let the manifest grow by the tombstone of a very long path. */
static void
grow_manifest(void)
{
    char path[PATH_BYTES_MAX] = "";

    memset(path, 'x', sizeof path - 1);
    for (size_t i = 0; i < sizeof path - 1; i += NAME_BYTES_MAX)
        path[i] = '/';
    check(position + 1 < ROWS_MAX);
    change(path, NULL);
}

/* The transfer of /a lasts until a compaction has removed the segment that announced its row. */
static void
an_unfinished_row_stays_in_the_manifest_through_a_compaction(void)
{
    begin();
    check(offer_pulls(++position, "/a", "new"));
    check(in_place("ls .knarr-manifest/* | tail -1 >announcing"));
    while (in_place("test -e $(cat announcing)"))
        grow_manifest();
    check(manifest_says("/a", 2, ITEM_ANNOUNCED));
    end_backup();
}

/* Row 2 fails after the first segment. The second one comes before any flush has covered that. */
static void
a_crash_right_after_a_failure_does_not_skip_the_failed_row(void)
{
    begin_without_timers();
    offer_file(++position, "/a/blocked", "blocked", plain);
    write_segment("/first");
    write_segment("/second");
    check(result_of(2) == RETRY);
    crash();
    start_backup();
    check(reported.followed < 2 || reported.failed == 2);
    end_without_timers();
}

/* Offer the last two rows of a group in one batch: an overwrite of the path, and a row that fails. */
static void
overwrite_and_fail(const char *path)
{
    fault_plan("path=/failing do=EIO");
    is_batch_open = true;
    offer_file(++position, path, "second", inlined);
    is_batch_open = false;
    offer_file(++position, "/failing", "never", awaited_inlined);
    check(result_of(position - 1) == DONE && result_of(position) == RETRY);
}

static void
a_group_that_fails_halfway_keeps_the_files_of_the_old_recovery_point(void)
{
    begin_without_timers();
    overwrite_and_fail("/a");
    check(reported.recovery_seq == 1 && keeps("old"));
    end_without_timers();
}

/* The state after row 2 may become the recovery point, but only with the first version of /b. */
static void
a_group_that_writes_a_path_twice_makes_no_recovery_point_without_its_file(void)
{
    begin_without_timers();
    offer_file(++position, "/b", "first", inlined);
    overwrite_and_fail("/b");
    write_segment("/later");
    check(reported.recovery_seq == 1 || (reported.recovery_seq == 2 && keeps("first")));
    end_without_timers();
}

static const struct test tests[] = {
    { "an unfinished row stays in the manifest through a compaction",
        an_unfinished_row_stays_in_the_manifest_through_a_compaction },
    { "a crash right after a failure does not skip the failed row",
        a_crash_right_after_a_failure_does_not_skip_the_failed_row },
    { "a group that fails halfway keeps the files of the old recovery point",
        a_group_that_fails_halfway_keeps_the_files_of_the_old_recovery_point },
    { "a group that writes a path twice makes no recovery point without its file",
        a_group_that_writes_a_path_twice_makes_no_recovery_point_without_its_file },
};

TEST_MAIN(tests)
