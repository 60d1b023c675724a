/* The four rules of backup.h. */

#include "base/clock.h"
#include "base/fault/fault.h"
#include "tests/actors/support/backup_fixture.h"
#include "tests/check.h"

#include <sys/file.h>

/* Row 2 has brought /b with the content "new", but no flush has followed. /cached is that file. */
static void
begin_with_unflushed_file(void)
{
    begin_backup();
    check(offer_pulls(2, "/b", "new"));
    stop_backup();
    check(in_place("printf new >b && chmod 644 b && touch -d @1 b && ln b cached"));
    start_backup();
}

/* ---- tests ---------------------------------------------------------------------------------- */

static void
overlapping_rows_keep_their_order_and_other_rows_overtake(void)
{
    begin_backup();
    check(offer_pulls(2, "/d/f", "slow"));
    offer_file(3, "/d/f", NULL, plain);
    offer_file(4, "/d", "file", inlined);
    offer_file(5, "/other", "fast", inlined);
    check(result_of(5) == DONE && reported.cursor == 1);
    check(!reported.rows[3].has_ended && !reported.rows[4].has_ended);
    supply_content("slow");
    check(result_of(2) == DONE && result_of(3) == DONE && result_of(4) == DONE);
    check(reported.cursor == 5 && in_place("grep -qx file d"));
    end_backup();
}

static void
the_saved_cursor_passes_a_failed_row_only_with_the_failed_path(void)
{
    begin_backup();
    check(offer_pulls(2, "/b", "new"));
    supply_content("bad");
    while (reported.saved < 2)
        receive_report();
    check(manifest_says("/b", 2, ITEM_FAILED));
    stop_backup();
    start_backup();
    check(reported.followed == 2 && reported.failed == 2);
    end_backup();
}

static void
only_a_copy_with_the_right_hash_replaces_a_transfer(void)
{
    begin_backup();
    check(!offer_pulls(2, "/b", "old") && result_of(2) == DONE && in_place("grep -qx old b"));
    check(in_place("printf bad | tee a >b && touch -d @1 a b"));
    check(offer_pulls(3, "/c", "old"));
    supply_content("old");
    check(result_of(3) == DONE && in_place("grep -qx old c"));
    end_backup();
}

/* The two files differ in their modes, so a link is impossible. */
static void
a_rotten_copy_is_not_the_source_of_a_new_file(void)
{
    struct message_item row = row_at(2, "/b", PUT);

    begin_backup();
    check(in_place("printf bad >a && touch -d @1 a"));
    row.mode = 0600;
    check(offer_row_pulls(row, "old") && in_place("test ! -e b"));
    supply_content("old");
    check(result_of(2) == DONE && in_place("grep -qx old b"));
    end_backup();
}

static void
the_old_name_stays_while_the_new_name_has_failed(void)
{
    begin_backup();
    offer_file(2, "/way", "file", inlined);
    check(!offer_pulls(3, "/way/b", "old") && result_of(3) == RETRY);
    offer_file(4, "/a", NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == RETRY && in_place("grep -qx old a"));
    offer_file(5, "/way", NULL, plain);
    check(!offer_pulls(6, "/way/b", "old") && result_of(6) == DONE);
    offer_file(7, "/a", NULL, (struct message_offer){ .moved = true });
    check(result_of(7) == DONE && in_place("test ! -e a && grep -qx old way/b"));
    end_backup();
}

/* A new mode has put /b behind the tombstone: first into a later batch, then into the same one. */
static void
the_old_name_stays_until_a_later_row_has_brought_the_new_name(void)
{
    const struct message_offer renamed = { .moved = true };

    begin_backup();
    has_later_rows = true;
    offer_file(2, "/a", NULL, renamed);
    has_later_rows = false;
    check(result_of(2) == RETRY && in_place("grep -qx old a"));
    is_batch_open = true;
    offer_file(3, "/a", NULL, renamed);
    is_batch_open = false;
    check(!offer_pulls(4, "/b", "old") && result_of(3) == RETRY);
    offer_file(5, "/a", NULL, renamed);
    check(result_of(5) == DONE && in_place("test ! -e a && grep -qx old b"));
    end_backup();
}

/* Restart the backup, and let each flush fail once the first row has begun. */
static void
fail_flushes_after_announcement(void)
{
    stop_backup();
    fault_plan("call=sync,syncfs site=sync_one after=point:row_begun do=EIO");
    start_backup();
}

static void
await_outage(void)
{
    while (!reported.is_down)
        receive_report();
}

static void
the_old_name_stays_until_the_new_name_is_durable(void)
{
    struct message_item tombstone = row_at(3, "/a", REMOVE);

    begin_backup();
    fail_flushes_after_announcement();
    is_batch_open = true;
    offer_file(2, "/b", "old", plain);
    is_batch_open = false;
    tombstone.seq = 2;
    offer_row(tombstone, NULL, (struct message_offer){ .moved = true });
    await_outage();
    check(in_place("test a -ef b"));
    end_backup();
}

static void
a_link_replaces_a_file_only_once_its_prior_is_durable(void)
{
    begin_backup();
    offer_file(2, "/b", "new", inlined);
    check(result_of(2) == DONE);
    fail_flushes_after_announcement();
    offer_file(3, "/a", "new", plain);
    await_outage();
    check(in_place("test a -ef .knarr-prior/*"));
    end_backup();
}

/* A client writes the same bytes again. The old row finds its small file only by the old time. */
static void
a_file_gets_a_new_time_only_once_its_prior_is_durable(void)
{
    struct message_item row = row_at(2, "/a", PUT);

    begin_backup();
    fail_flushes_after_announcement();
    row.mtime_ns *= 9;
    offer_row(row, "old", plain);
    await_outage();
    check(in_place("test a -ef .knarr-prior/* && test $(stat -c %Y a) = 1"));
    end_backup();
}

static void
needed_content_survives_a_new_file_at_its_old_name(void)
{
    begin_backup();
    offer_file(2, "/way", "file", inlined);
    check(!offer_pulls(3, "/way/b", "old") && result_of(3) == RETRY);
    offer_file(4, "/a", "new", moved);
    check(result_of(4) == DONE && in_place("grep -qx new a"));
    offer_file(5, "/way", NULL, plain);
    check(!offer_pulls(6, "/way/b", "old") && in_place("grep -qx old way/b"));
    end_backup();
}

/* A crash or a full disk may keep the newest file out of the manifest. */
static void
needed_content_survives_without_its_item(void)
{
    begin_backup();
    check(in_place("printf newer > a"));
    offer_file(2, "/way", "file", inlined);
    check(!offer_pulls(3, "/way/b", "newer") && result_of(3) == RETRY);
    offer_file(4, "/a", NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == RETRY && in_place("grep -qx newer a"));
    end_backup();
}

static const struct clock_source *real_clock;
static _Atomic uint64_t skipped_ms;

static uint64_t
skipping_ns(void)
{
    return real_clock->monotonic_ns() + skipped_ms * 1000000;
}

/* Begin a backup that waits an hour for more rows, and let an hour pass. */
static void
begin_after_pause(void)
{
    static struct clock_source skipping;

    skipping = (struct clock_source){ skipping_ns, clock_source->wall_ns };
    skipped_ms = 0;
    real_clock = clock_source;
    clock_source = &skipping;
    begin_backup();
    while (reported.saved < 1)
        receive_report();
    send_to_backup((struct message){ .tag = TUNE,
                       .tune = { .window_bytes = 1 << 20,
                           .flush_delay_ms = HOUR_MS,
                           .flush_items = ROWS_MAX } },
        view_of(""));
    skipped_ms = HOUR_MS;
}

static void
a_small_file_after_a_pause_waits_for_no_other_row(void)
{
    begin_after_pause();
    offer_file(2, "/b", "alone", inlined);
    while (!in_place("grep -qsx alone b"))
        check(clock_ms() < deadline_ms);
    end_backup();
    clock_source = real_clock;
}

static void
the_first_file_of_a_directory_waits_for_no_other_row(void)
{
    begin_after_pause();
    offer_row(row_at(2, "/d", MKDIR), NULL, plain);
    offer_file(3, "/d/b", "alone", inlined);
    while (!in_place("grep -qsx alone d/b"))
        check(clock_ms() < deadline_ms);
    end_backup();
    clock_source = real_clock;
}

static void
wrong_bytes_never_replace_a_copy(void)
{
    static const char *const wrong[] = { "bad", "ne", "newer", "" };

    begin_backup();
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        check(offer_pulls(2 + i, "/a", "new"));
        supply_content(wrong[i]);
        check(result_of(2 + i) != DONE && in_place("grep -qx old a"));
    }
    end_backup();
}

static void
a_row_is_in_the_manifest_before_its_file_changes(void)
{
    begin_backup();
    check(offer_pulls(2, "/a", "new"));
    check(manifest_says("/a", 2, ITEM_ANNOUNCED) && in_place("grep -qx old a"));
    end_backup();
}

static void
a_row_of_an_earlier_session_is_dropped(void)
{
    begin_backup();
    reported.session--;
    offer_file(2, "/a", NULL, plain);
    reported.session++;
    offer_file(3, "/b", "new", inlined);
    check(result_of(3) == DONE && in_place("grep -qx old a"));
    end_backup();
}

static void
a_comparison_removes_no_unknown_file(void)
{
    begin_backup();
    check(in_place("printf foreign >b"));
    offer_file(2, "/b", NULL, (struct message_offer){ .checks = true });
    check(result_of(2) == DONE && in_place("grep -qx foreign b"));
    end_backup();
}

static void
a_place_whose_flush_fails_is_down(void)
{
    begin_backup();
    stop_backup();
    fault_plan("call=syncfs do=EIO");
    start_backup();
    check(reported.is_down && !reported.is_open);
    end_backup();
}

static void
a_place_opens_only_after_its_other_writer_has_ended(void)
{
    int other;

    begin_backup();
    stop_backup();
    other = open(backup_directory, O_RDONLY | O_DIRECTORY);
    check(other >= 0 && flock(other, LOCK_EX) == 0);
    start_backup();
    check(reported.is_down && !reported.session);
    close(other);
    while (!reported.is_open)
        receive_report();
    end_backup();
}

static void
a_proxy_reads_copies_but_changes_none(void)
{
    begin_backup();
    check(ask_backup(REMOVE, "/a") == REFUSED && ask_backup(ACCESS_READ, "/none") == REFUSED);
    check(ask_backup(ACCESS_READ, "/a") == DONE && strcmp(reported.read, "old") == 0);
    end_backup();
}

static void
the_place_of_another_workspace_is_not_read(void)
{
    begin_backup();
    stop_backup();
    check(in_place("sed -i 's/^workspace 7/workspace 8/' .knarr-place"));
    start_backup();
    check(reported.is_down && ask_backup(ACCESS_READ, "/a") == RETRY && !reported.read[0]);
    end_backup();
}

/* After a failed flush, a disk's cache may show bytes that the disk lacks. */
static void
a_comparison_writes_an_unflushed_file_again(void)
{
    begin_with_unflushed_file();
    offer_file(2, "/b", "new", (struct message_offer){ .checks = true });
    check(result_of(2) == DONE && in_place("grep -qx new b && test ! b -ef cached"));
    end_backup();
}

static void
a_rename_writes_an_unflushed_file_again(void)
{
    begin_with_unflushed_file();
    check(!offer_pulls(3, "/a/blocked", "new") && result_of(3) == RETRY);
    fault_plan("call=rename path=/b do=ENOSPC"); /* or the tombstone would already write it again */
    offer_file(4, "/b", NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == RETRY && in_place("test b -ef cached"));
    fault_plan(NULL);
    check(!offer_pulls(5, "/c", "new") && in_place("grep -qx new c && test ! c -ef cached"));
    check(!offer_pulls(6, "/b", "new") && in_place("grep -qx new b && test ! b -ef cached"));
    end_backup();
}

/* A crash may come between the release of moved content and the next segment. */
static void
an_item_without_its_file_keeps_no_content(void)
{
    begin_backup();
    check(!offer_pulls(2, "/b", "old") && !offer_pulls(3, "/a/blocked", "old") &&
        result_of(3) == RETRY);
    offer_file(4, "/a", "new", moved);
    check(result_of(4) == DONE && in_place("rm .knarr-prior/*"));
    offer_file(5, "/b", "new", moved);
    check(result_of(5) == DONE && in_place("grep -qx old .knarr-prior/*"));
    end_backup();
}

static void
needed_content_survives_a_rename_that_the_catalog_has_forgotten(void)
{
    struct message_item replacement = row_at(3, "/a", PUT);

    replacement.seq = 1; /* with a higher seq, the recovery point would keep the content */
    begin_backup();
    stop_backup();
    offered_series++;
    start_backup();
    check(!offer_pulls(2, "/a/blocked", "old") && result_of(2) == RETRY);
    offer_row(replacement, "new", inlined);
    check(result_of(3) == DONE && in_place("grep -qx old .knarr-prior/*"));
    end_backup();
}

/* A full disk with a retention of zero gives up an ordinary version, but not this content. */
static void
a_full_disk_keeps_content_whose_rename_the_catalog_has_forgotten(void)
{
    begin_backup();
    stop_backup();
    offered_series++;
    fault_plan("call=link,rename path=/.knarr-prior do=ENOSPC");
    start_backup();
    check(!offer_pulls(2, "/a/blocked", "old") && result_of(2) == RETRY);
    offer_file(3, "/a", "new", inlined);
    check(result_of(3) != DONE && in_place("grep -qx old a"));
    end_backup();
}

static void
a_disk_that_refuses_a_prior_keeps_the_old_file(void)
{
    begin_backup();
    stop_backup();
    fault_plan("call=link,rename path=/.knarr-prior do=EACCES");
    start_backup();
    offer_file(2, "/a", "new", inlined);
    check(result_of(2) != DONE && in_place("grep -qx old a"));
    end_backup();
}

/* A bucket as the primary has ended the change 3 of /a, while the journal still stands at 2. */
static void
a_state_with_a_change_that_was_never_offered_is_no_recovery_point(void)
{
    begin_backup();
    unended_changes = 1;
    offer_file(3, "/a", "third", (struct message_offer){ .inlined = true, .previous_seq = 2 });
    unended_changes = 0;
    check(result_of(3) == DONE);
    send_to_backup((struct message){ .tag = RETRY_NOW }, view_of(""));
    while (reported.saved < 3)
        receive_report();
    check(reported.recovery_seq == 1);
    end_backup();
}

/* The history counts the row of change 3 as a part of that state. */
static void
a_recovery_point_waits_for_a_change_that_has_ended_out_of_order(void)
{
    begin_backup();
    unended_changes = 1;
    check(offer_pulls(3, "/b", "third"));
    unended_changes = 0;
    check(reported.recovery_seq == 1);
    supply_content("third");
    while (reported.recovery_seq < 2)
        receive_report();
    end_backup();
}

/* See needs_version(). The state after change 2 has the row of change 3, whose file never comes. */
static void
a_state_with_a_skipped_change_out_of_order_is_no_recovery_point(void)
{
    begin_backup();
    unended_changes = 1;
    check(offer_pulls(3, "/a", "third"));
    unended_changes = 0;
    supply_content("bad");
    check(result_of(3) != DONE && offer_pulls(4, "/a", "fourth"));
    supply_content("bad");
    while (reported.saved < 4)
        receive_report();
    check(reported.recovery_seq == 1);
    end_backup();
}

/* See the head of recovery_point.c. */
static void
a_file_that_overtakes_another_one_makes_no_recovery_point(void)
{
    begin_backup();
    check(offer_pulls(2, "/pack", "large"));
    offer_file(3, "/index", "small", inlined);
    check(result_of(3) == DONE);
    supply_content("bad");
    while (reported.saved < 3)
        receive_report();
    check(reported.recovery_seq == 1);
    offer_file(4, "/pack", "large", inlined);
    while (reported.recovery_seq < 4)
        receive_report();
    end_backup();
}

static void
a_new_place_opens_only_with_a_durable_marker(void)
{
    check(mkdtemp(strcpy(backup_directory, "/tmp/knarr-backup-XXXXXX")));
    fault_plan("call=syncfs do=EIO");
    start_backup();
    stop_backup();
    check(in_place("test -s .knarr-place"));
    fault_plan("call=write do=ENOSPC");
    start_backup();
    check(reported.is_down && !reported.session);
    end_backup();
}

/* Any other result takes the file from the list of held files. */
static void
a_file_without_a_row_is_reported_with_each_offer(void)
{
    begin_backup();
    for (int i = 0; i < 2; i++) {
        reported.rows[2].has_ended = false;
        offer_row(row_at(2, "/a", NO_ROW), NULL, plain);
        check(result_of(2) == DONE && reported.rows[2].is_orphaned && in_place("grep -qx old a"));
    }
    end_backup();
}

/* An append in place would keep the old attributes. */
static void
an_append_with_other_attributes_brings_the_whole_file(void)
{
    const struct message_offer appended = { .appended = true };
    struct message_item row = row_at(3, "/a", PUT);

    begin_backup();
    offer_file(2, "/a", "older", appended);
    while (!reported.pull)
        receive_report();
    check(reported.offset == 3);
    supply_content("er");
    check(result_of(2) == DONE);
    row.label = 1;
    offer_row(row, "older still", appended);
    for (reported.pull = 0; !reported.pull;)
        receive_report();
    check(reported.offset == 0);
    end_backup();
}

/* A failed row holds the recovery point at row 1. Then change 3 renames /a to /b, with no prior. */
static void
begin_with_rename_after_recovery_point(void)
{
    struct message_item tombstone = row_at(4, "/a", REMOVE);

    begin_backup();
    check(offer_pulls(2, "/failed", "new"));
    supply_content("bad");
    while (reported.saved < 2)
        receive_report();
    check(!offer_pulls(3, "/b", "old") && result_of(3) == DONE);
    tombstone.seq = 3;
    offer_row(tombstone, NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == DONE && in_place("test ! -e a && test ! -e .knarr-prior"));
}

static void
the_recovery_point_keeps_a_renamed_file_through_new_rules_and_keys(void)
{
    static const struct {
        uint64_t seq;
        bool is_excluded;
        const char *content;
    } rows[] = {
        { 3, true, "old" },        /* `config apply` evicts the copy */
        { 5, true, "old" },        /* a new mode brings the file under a new rule */
        { 3, false, "other key" }, /* a new key changes the hash */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct message_item row = row_at(5, "/b", PUT);

        begin_with_rename_after_recovery_point();
        row.seq = rows[i].seq;
        row.excluded = rows[i].is_excluded;
        offer_row(row, rows[i].content,
            (struct message_offer){ .evicts = row.seq == 3, .inlined = !row.excluded });
        check(result_of(5) == DONE && in_place("! grep -qsx old b && grep -qx old .knarr-prior/*"));
        end_backup();
    }
}

/* Wait for a round without rows, at a time when any news is due. */
static void
run_due_round(void)
{
    const uint64_t reports = reported.reports;

    send_to_backup((struct message){ .tag = RETRY_NOW }, view_of(""));
    send_to_backup((struct message){ .tag = OFFERED,
                       .offered = { .session = reported.session, .position = reported.cursor } },
        view_of(""));
    while (reported.reports == reports)
        receive_report();
}

/* Wait until a segment has the cursor, and remember the names of all segments. */
static void
note_segments(uint64_t cursor)
{
    while (reported.saved < cursor)
        receive_report();
    check(in_place("ls .knarr-manifest >segments"));
}

static bool
has_new_segment(void)
{
    for (int i = 0; i < 4; i++)
        run_due_round();
    return !in_place("ls .knarr-manifest | cmp -s - segments");
}

static void
a_freed_prior_causes_no_segment(void)
{
    begin_backup();
    offer_file(2, "/a", "new", inlined);
    note_segments(2);
    while (in_place("grep -qsx old .knarr-prior/*"))
        check(clock_ms() < deadline_ms);
    check(!has_new_segment());
    end_backup();
}

/* Answer the next RESEND with a row of /b, and wait for its PULL. */
static void
resend(uint64_t position)
{
    while (reported.resends == 0)
        receive_report();
    check(--reported.resends == 0);
    reported.rows[position].has_ended = false;
    offer_file(position, "/b", "new", (struct message_offer){ .resent = true });
    for (reported.pull = 0; !reported.pull;)
        receive_report();
}

static void
a_repeated_failure_causes_no_segment_but_a_newer_row_does(void)
{
    begin_backup();
    check(offer_pulls(2, "/b", "new"));
    supply_content("bad");
    note_segments(2);
    for (int i = 0; i < 3; i++) {
        resend(2);
        supply_content("bad");
        check(result_of(2) != DONE && !has_new_segment());
    }
    resend(3);
    check(manifest_says("/b", 3, ITEM_ANNOUNCED));
    end_backup();
}

static void
refuse_pull(uint64_t ticket)
{
    send_to_backup(
        (struct message){ .tag = PIECE,
            .piece = { .ticket = ticket, .outcome = REFUSED, .cause = CAUSE_NOT_FOUND } },
        view_of(""));
}

/* Four large files use all memory, and two files wait. Each job takes the next ticket. */
static void
large_awaited_files_begin_in_their_order(void)
{
    static const char *const paths[] = { "/2", "/3", "/4", "/5", "/6", "/7" };
    static const char hash[CONTENT_HASH_BYTES] = "hash";
    uint64_t first = 0;

    begin_backup();
    for (uint64_t position = 2; position < 8; position++) {
        struct message_item row = row_at(position, paths[position - 2], PUT);

        row.size = 16 << 20;
        row.hash = (struct view){ hash, sizeof hash };
        offer_row(row, NULL, (struct message_offer){ .awaited = true });
        while (!reported.pull)
            receive_report();
        first = first ? first : reported.pull;
    }
    offer_file(8, "/small", "x", inlined);
    check(result_of(8) == DONE);
    refuse_pull(first);
    check(result_of(2) != DONE);
    refuse_pull(first + 4);
    check(result_of(6) != DONE && !reported.rows[7].has_ended);
    end_backup();
}

/* See point_begin(). The third series has brought neither file again. */
static void
rows_count_through_new_series_before_the_first_point(void)
{
    has_later_rows = true;
    begin_backup();
    for (uint64_t position = 2; position <= 3; position++) {
        stop_backup();
        offered_series++;
        start_backup();
        offer_file(position, position == 2 ? "/b" : "/c", "new", inlined);
        check(result_of(position) == DONE);
    }
    check(reported.recovery_seq == 0);
    check(manifest_has_valid_row("/a") && manifest_has_valid_row("/b"));
    has_later_rows = false;
    offered_series -= 2;
    end_backup();
}

static const struct test tests[] = {
    { "rows count through new series before the first point",
        rows_count_through_new_series_before_the_first_point },
    { "a file that overtakes another one makes no recovery point",
        a_file_that_overtakes_another_one_makes_no_recovery_point },
    { "a state with a skipped change out of order is no recovery point",
        a_state_with_a_skipped_change_out_of_order_is_no_recovery_point },
    { "a recovery point waits for a change that has ended out of order",
        a_recovery_point_waits_for_a_change_that_has_ended_out_of_order },
    { "a freed prior causes no segment", a_freed_prior_causes_no_segment },
    { "a repeated failure causes no segment, but a newer row does",
        a_repeated_failure_causes_no_segment_but_a_newer_row_does },
    { "the recovery point keeps a renamed file through new rules and keys",
        the_recovery_point_keeps_a_renamed_file_through_new_rules_and_keys },
    { "a proxy reads copies, but changes none", a_proxy_reads_copies_but_changes_none },
    { "the place of another workspace is not read", the_place_of_another_workspace_is_not_read },
    { "overlapping rows keep their order, and other rows overtake",
        overlapping_rows_keep_their_order_and_other_rows_overtake },
    { "the saved cursor passes a failed row only with the failed path",
        the_saved_cursor_passes_a_failed_row_only_with_the_failed_path },
    { "only a copy with the right hash replaces a transfer",
        only_a_copy_with_the_right_hash_replaces_a_transfer },
    { "a rotten copy is not the source of a new file",
        a_rotten_copy_is_not_the_source_of_a_new_file },
    { "the old name stays while the new name has failed",
        the_old_name_stays_while_the_new_name_has_failed },
    { "the old name stays until a later row has brought the new name",
        the_old_name_stays_until_a_later_row_has_brought_the_new_name },
    { "the old name stays until the new name is durable",
        the_old_name_stays_until_the_new_name_is_durable },
    { "a link replaces a file only once its prior is durable",
        a_link_replaces_a_file_only_once_its_prior_is_durable },
    { "a file gets a new time only once its prior is durable",
        a_file_gets_a_new_time_only_once_its_prior_is_durable },
    { "needed content survives a new file at its old name",
        needed_content_survives_a_new_file_at_its_old_name },
    { "needed content survives without its item", needed_content_survives_without_its_item },
    { "a small file after a pause waits for no other row",
        a_small_file_after_a_pause_waits_for_no_other_row },
    { "the first file of a directory waits for no other row",
        the_first_file_of_a_directory_waits_for_no_other_row },
    { "wrong bytes never replace a copy", wrong_bytes_never_replace_a_copy },
    { "a row is in the manifest before its file changes",
        a_row_is_in_the_manifest_before_its_file_changes },
    { "a row of an earlier session is dropped", a_row_of_an_earlier_session_is_dropped },
    { "a comparison removes no unknown file", a_comparison_removes_no_unknown_file },
    { "a place whose flush fails is down", a_place_whose_flush_fails_is_down },
    { "a place opens only after its other writer has ended",
        a_place_opens_only_after_its_other_writer_has_ended },
    { "a comparison writes an unflushed file again", a_comparison_writes_an_unflushed_file_again },
    { "a rename writes an unflushed file again", a_rename_writes_an_unflushed_file_again },
    { "an item without its file keeps no content", an_item_without_its_file_keeps_no_content },
    { "needed content survives a rename that the catalog has forgotten",
        needed_content_survives_a_rename_that_the_catalog_has_forgotten },
    { "a full disk keeps content whose rename the catalog has forgotten",
        a_full_disk_keeps_content_whose_rename_the_catalog_has_forgotten },
    { "a disk that refuses a prior keeps the old file",
        a_disk_that_refuses_a_prior_keeps_the_old_file },
    { "a state with a change that was never offered is no recovery point",
        a_state_with_a_change_that_was_never_offered_is_no_recovery_point },
    { "a new place opens only with a durable marker",
        a_new_place_opens_only_with_a_durable_marker },
    { "a file without a row is reported with each offer",
        a_file_without_a_row_is_reported_with_each_offer },
    { "an append with other attributes brings the whole file",
        an_append_with_other_attributes_brings_the_whole_file },
    { "large awaited files begin in their order", large_awaited_files_begin_in_their_order },
};

TEST_MAIN(tests)
