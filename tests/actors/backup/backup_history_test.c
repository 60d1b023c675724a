/* A worker keeps and thins its versions, whatever its server says. */

#include "actors/manifest/history.h"
#include "actors/manifest/thinning.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

static uint64_t
first_point_ns(void)
{
    struct item point = first_saved((struct item_search){ ITEMS_BELOW, .path = KEPT_POINTS });
    const uint64_t since_ns = point.row.since_ns;

    item_fini(&point);
    return since_ns;
}

/* With a new key, the same change comes again with other bytes. See is_outermost(). */
static void
a_version_with_a_new_key_keeps_its_place_in_the_day(void)
{
    struct message_item again;

    begin();
    change("/a", "a");
    change("/a", "b");
    again = row_at(position, "/a", PUT);
    again.position = ++position;
    offer_row(again, "b2", inlined);
    check(result_of(position) == DONE);
    for (char content[] = "c"; *content <= 'g'; content[0]++)
        change("/a", content);
    pass_days(3);
    check(keeps("a b b2 d e f old"));
    end_backup();
}

static void
write_and_change_owners(const char *content)
{
    for (int i = 0; i < 5; i++) {
        struct message_item row = row_at(++position, "/a", PUT);

        row.attributes = view_of(i % 2 ? "knarr.owner: 1\n" : "knarr.owner: 2\n");
        offer_row(row, content, i == 0 ? inlined : plain);
        check(result_of(position) == DONE);
    }
}

/* The day keeps the same contents as without these changes. See counts_as_version(). */
static void
changes_of_the_owner_push_out_no_content(void)
{
    begin();
    for (char content[] = "a"; *content <= 'j'; content[0]++)
        write_and_change_owners(content);
    pass_days(3);
    check(keeps("a b g h i old"));
    end_backup();
}

static void
a_busy_path_keeps_its_first_and_last_versions_and_an_hourly_point(void)
{
    begin();
    for (char content[] = "a"; *content <= 'j'; content[0]++) {
        change("/a", content);
        if (*content == 'e')
            pass(HOUR_NS);
    }
    check(keeps("a b c d e f g h i old"));
    pass_days(1);
    check(keeps("a b e g h i old"));
    pass_days(2);
    check(keeps("a b g h i old"));
    pass_days(2);
    check(keeps("") && in_place("grep -qx j a") && !oldest_row("/a").path);
    end_backup();
}

static void
a_jump_of_the_clock_and_a_lower_setting_end_no_version(void)
{
    begin();
    change("/a", NULL);
    stop_backup();
    backup_keep_days = 0;
    start_backup();
    pass(400 * DAY_NS);
    check(keeps("old"));
    end_backup();
}

static void
with_a_retention_of_zero_a_version_ends_at_the_next_recovery_point(void)
{
    struct item old;

    begin_with_keep_days(0);
    has_later_rows = true;
    change("/a", "new");
    pass_days(1);
    old = oldest_row("/a");
    check(keeps("old") && old.row.size == 3 && old.row.end_ns == NOON);
    item_fini(&old);
    has_later_rows = false;
    pass(SECOND_NS);
    check(keeps("") && in_place("grep -qx new a") && !oldest_row("/a").path);
    end_backup();
}

/*
 * The files from before the retention need a point that lasts, or --at would find no base for them.
 */
static void
the_last_point_before_a_retention_is_set_stays_for_that_retention(void)
{
    begin_with_keep_days(0);
    pass(SECOND_NS);
    stop_backup();
    backup_keep_days = 4;
    start_backup();
    pass(SECOND_NS);
    pass_days(3);
    check(first_point_ns() == NOON + SECOND_NS);
    end_backup();
}

/* The shell does what the backup has done before a crash: it writes the file, but no segment. */
static void
a_comparison_keeps_a_version_whose_item_a_crash_has_lost(void)
{
    const uint64_t series = offered_series;

    begin_with_keep_days(0);
    check(offer_pulls(++position, "/b", "first"));
    stop_backup();
    check(in_place("printf first >b && touch -d @1 b"));
    offered_series++;
    has_later_rows = true;
    start_backup();
    offer_file(++position, "/b", "new", (struct message_offer){ .inlined = true, .checks = true });
    check(result_of(position) == DONE);
    check(keeps("first") && !in_place("test -e .knarr-aside"));
    offered_series = series;
    has_later_rows = false;
    end_backup();
}

/* As above, but a recovery has missed the change, so the backup holds the file. */
static void
a_held_file_becomes_a_version_when_a_client_replaces_it(void)
{
    struct message_item unknown = row_at(3, "/a", NO_ROW);

    begin();
    check(offer_pulls(++position, "/a", "second"));
    stop_backup();
    check(in_place("mkdir -p .knarr-prior && rm a && printf second >a && touch -d @1 a && "
                   "printf old >.knarr-prior/$(printf old | sha256sum | cut -c -64)"));
    start_backup();
    unknown.seq = 0;
    offer_row(unknown, NULL, (struct message_offer){ .checks = true });
    check(result_of(++position) == DONE && reported.rows[position].is_orphaned);
    change("/a", "new");
    check(keeps("old second"));
    end_backup();
}

static void
a_repeated_seq_and_forged_fields_do_not_rewrite_the_past(void)
{
    struct message_item forged = row_at(5, "/a", PUT);
    struct item old;

    begin();
    pass(HOUR_NS);
    forged.seq = 1;
    forged.end_use_ns = forged.arrival = forged.since_ns = 1;
    offer_row(forged, "junk", (struct message_offer){ .inlined = true, .appended = true });
    check(result_of(++position) == DONE);
    pass_days(1);
    old = oldest_row("/a");
    check(keeps("old") && old.row.size == 3 && old.row.end_ns == NOON + HOUR_NS);
    item_fini(&old);
    end_backup();
}

static void
a_renamed_file_is_stored_once_and_stays_after_its_removal(void)
{
    begin();
    rename_file("/a", "/b", "old");
    check(keeps(""));
    change("/b", NULL);
    pass_days(1);
    check(keeps("old"));
    end_backup();
}

static void
a_file_stays_while_a_kept_version_is_its_prefix(void)
{
    begin();
    append("/a", "old1");
    append("/a", "old12");
    append("/a", "old123");
    check(keeps(""));
    for (char content[] = "a"; *content <= 'e'; content[0]++)
        change("/a", content);
    pass_days(1);
    check(keeps("b c d old123"));
    pass_days(4);
    check(keeps(""));
    end_backup();
}

static void
the_first_append_after_a_rename_keeps_the_renamed_version(void)
{
    begin();
    rename_file("/a", "/b", "old");
    append("/b", "older");
    append("/b", "older2");
    check(keeps("old") && reported.offset == 5);
    end_backup();
}

/* The tombstone of the rename comes while the append waits for its bytes. */
static void
overtake_rename_with_append(void)
{
    struct message_item tombstone = row_at(4, "/a", REMOVE);

    begin();
    check(!offer_pulls(2, "/b", "old"));
    offer_file(3, "/b", "older", (struct message_offer){ .appended = true });
    while (!reported.pull)
        receive_report();
    tombstone.seq = 2;
    offer_row(tombstone, NULL, (struct message_offer){ .moved = true });
    check(result_of(4) == DONE && reported.offset == 3);
    supply_content("er");
    check(result_of(3) == DONE && keeps("old") && in_place("grep -qx older b"));
    end_backup();
}

static void
an_append_that_overtakes_a_rename_keeps_the_renamed_version(void)
{
    is_in_server = true;
    overtake_rename_with_append();
    is_in_server = false;
    overtake_rename_with_append();
}

static void
prune(const char *path)
{
    struct bytes packed = { NULL, 0, 0 };

    item_pack(&(struct item){ .row = row_at(0, path, NO_ROW) }, &packed);
    send_to_backup((struct message){ .tag = TASK,
                       .task = { .session = reported.session,
                           .kind = TASK_REMOVE,
                           .item = bytes_view(&packed) } },
        view_of(""));
    bytes_free(&packed);
    pass_days(1);
}

static void
a_new_series_and_a_prune_of_files_destroy_no_version(void)
{
    begin();
    prune("/a");
    check(in_place("grep -qx old a"));
    stop_backup();
    offered_series++;
    start_backup();
    pass(HOUR_NS);
    prune("/a");
    check(in_place("test ! -e a") && keeps("old"));
    end_backup();
}

/* The backup has missed the changes 2 to 4, and the new catalog cannot say whether one was of /a. */
static void
after_a_lost_catalog_the_predecessor_of_a_row_is_unknown(void)
{
    struct item present;

    begin();
    stop_backup();
    offered_series++;
    start_backup();
    position = 4;
    change("/a", "fifth");
    pass(SECOND_NS);
    present = first_saved((struct item_search){ ITEMS_AT, .path = "/a" });
    check(present.row.seq == 5 && present.row.previous_seq == UNKNOWN_SEQ);
    item_fini(&present);
    end_backup();
}

/* Begin with an empty log. No round begins by itself, because the time stands still. */
static void
begin_frozen(void)
{
    begin();
    send_to_backup((struct message){ .tag = RETRY_NOW }, view_of(""));
    while (reported.saved < 1)
        receive_report();
    frozen_ns = monotonic_ns();
}

static void
a_lone_row_costs_one_sync(void)
{
    begin_frozen();
    fault_plan("");
    change("/b", "new");
    change("/c", "new");
    change("/b", NULL);
    check(fault_count("datasync") == 3 && fault_count("sync") == 0 && fault_count("syncfs") == 0);
    check(in_place("grep -qx new c") && !manifest_says("/c", 3, ITEM_APPLIED));

    send_to_backup((struct message){ .tag = RETRY_NOW }, view_of("")); /* as for `wait` */
    while (reported.has_newer)
        receive_report();
    check(manifest_says("/c", 3, ITEM_APPLIED));
    check(fault_count("sync") > 0 && fault_count("syncfs") == 0);
    frozen_ns = 0;
    end_backup();
}

/* The power cut keeps only the log: no prior, and no segment since the first file. */
static void
the_intake_log_keeps_the_versions_of_awaited_changes(void)
{
    struct item old;

    begin_frozen();
    offer_file(2, "/a", "new", (struct message_offer){ .inlined = true, .awaited = true });
    check(result_of(2) == DONE);
    offer_file(3, "/a", NULL, (struct message_offer){ .awaited = true });
    check(result_of(3) == DONE && keeps("new old"));
    check(in_place("mkdir cut && cp -a .knarr-intake .knarr-manifest cut"));
    frozen_ns = 0;
    stop_backup();
    check(in_place("rm -r .knarr-prior .knarr-manifest && mv cut/.knarr-* ."));
    start_backup();
    old = oldest_row("/a");
    check(keeps("new old") && old.row.seq == 1 && old.row.until == 2);
    item_fini(&old);
    end_backup();
}

/* The place fills up between the acknowledgement and the next segment. */
static void
a_full_place_keeps_the_rows_of_its_intake_log(void)
{
    begin_frozen();
    offer_file(2, "/b", "new", (struct message_offer){ .inlined = true, .awaited = true });
    check(result_of(2) == DONE && !manifest_says("/b", 2, ITEM_APPLIED));
    fault_plan("call=write path=/.knarr-manifest do=ENOSPC");
    stop_backup();
    check(fault_count("fired") > 0);
    fault_plan(NULL);
    frozen_ns = 0;
    check(in_place("test ! -e .knarr-intake") && manifest_says("/b", 2, ITEM_APPLIED));
    start_backup();
    end_backup();
}

/* The shell leaves the file as a failed flush does, and later empties its inode as a power cut does. */
static void
an_unflushed_file_is_written_again_before_it_becomes_a_version(void)
{
    begin();
    check(offer_pulls(++position, "/b", "first"));
    stop_backup();
    check(in_place("printf first >b && touch -d @1 b && ln b unflushed"));
    start_backup();
    change("/b", NULL);
    check(in_place(": >unflushed") && keeps("first"));
    end_backup();
}

/* While the place is the primary, change 2 writes /a again, with the same size and time. */
static void
a_file_of_a_former_primary_is_not_taken_for_its_outdated_record(void)
{
    begin();
    stop_backup();
    check(in_place("printf two >a && touch -d @1 a && echo demoted 3 >>.knarr-place"));
    offered_series++;
    start_backup();
    position = 2;
    change("/a", "three");
    check(keeps("two") && in_place("test -e .knarr-prior/$(printf two | sha256sum | cut -c -64)"));
    end_backup();
}

static void
a_former_primary_keeps_its_rows_although_its_marker_does_not_fit(void)
{
    begin();
    stop_backup();
    check(in_place("echo demoted 9223372036854775807 >>.knarr-place"));
    start_backup();
    has_later_rows = true; /* so only the next row reaches the first recovery point */
    change("/b", "old");
    has_later_rows = false;
    while (reported.saved < 2)
        receive_report();
    frozen_ns = monotonic_ns();
    offer_file(3, "/b", "new", (struct message_offer){ .inlined = true, .awaited = true });
    check(result_of(3) == DONE);
    fault_plan("call=rename path=.knarr-place do=ENOSPC");
    stop_backup();
    fault_plan(NULL);
    frozen_ns = 0;
    check(manifest_says("/b", 3, ITEM_ANNOUNCED) || manifest_says("/b", 3, ITEM_APPLIED));
    start_backup();
    end_backup();
}

/* The server names the worker as a former target, and later as no target. No change follows. */
static void
redirected_content_stays_for_the_retention(void)
{
    struct message_item row = row_at(2, "/x", PUT);

    begin();
    row.content_id = 2;
    for (int step = 0; step < 3; step++) {
        row.position = ++position;
        row.excluded = step > 0;
        row.holds = step < 2;
        offer_row(row, "only", (struct message_offer){ .inlined = step == 0, .evicts = true });
        check(result_of(position) == DONE);
        pass_days(3);
    }
    check(in_place("grep -qx only .knarr-kept/*"));
    pass_days(4);
    check(in_place("! grep -rqx only .knarr-kept"));
    end_backup();
}

/* The row of this version of /b ends without content. */
static void
fail_to_store(const char *content)
{
    check(offer_pulls(++position, "/b", content));
    supply_content("wrong");
    check(result_of(position) != DONE);
}

/* The session after a crash has finished all rows, but has ended before its adoption. */
static void
restart_with_unlisted_prior(const char *content)
{
    char *command = memory_print("mkdir -p .knarr-prior && "
                                 "printf %s >.knarr-prior/$(printf %s | sha256sum | cut -c -64)",
        content, content);

    tick();
    while (reported.saved < position)
        receive_report();
    stop_backup();
    check(in_place(command));
    start_backup();
    free(command);
}

static void
a_version_without_an_item_survives_a_later_session(void)
{
    begin();
    fail_to_store("first");
    change("/b", "new");
    restart_with_unlisted_prior("first");
    pass_days(2);
    check(has_oldest_version("/b", "first") && keeps("first"));
    end_backup();
}

/* See awaits_adoption(). The version is one of the day's first three, or one of its last three. */
static void
a_version_without_an_item_takes_its_place_in_the_day(void)
{
    static const char *const unlisted[] = { "a", "h" };

    for (size_t i = 0; i < sizeof unlisted / sizeof *unlisted; i++) {
        begin();
        for (char content[] = "a"; *content <= 'j'; content[0]++)
            if (*content == *unlisted[i])
                fail_to_store(content);
            else
                change("/b", content);
        restart_with_unlisted_prior(unlisted[i]);
        pass_days(3);
        check(keeps("a b c g h i"));
        end_backup();
    }
}

/* A rule stops excluding the day's last version, but it ends before its bytes have arrived. */
static void
a_write_whose_last_row_has_no_content_takes_its_place_in_the_day(void)
{
    struct message_item row;

    begin();
    for (char content[] = "a"; *content <= 'g'; content[0]++)
        change("/b", content);
    row = row_at(++position, "/b", PUT);
    row.excluded = true;
    offer_row(row, "h", plain);
    check(result_of(position) == DONE);
    fail_to_store("h");
    change("/b", "i");
    pass_days(3);
    check(keeps("a b c f g"));
    end_backup();
}

/* A row without content waits for the adoption, and so outlasts the later rows of its path. */
static void
an_expired_tombstone_is_not_kept_again_behind_an_older_row(void)
{
    struct message_item again;
    struct item last;

    begin_with_keep_days(1);
    fail_to_store("first");
    change("/b", "new");
    change("/b", NULL);
    again = row_at(position, "/b", REMOVE);
    pass(SECOND_NS);
    now_ns += 2 * DAY_NS;
    frozen_ns = monotonic_ns() + HOUR_NS; /* so only one review runs */
    tick();
    while (!keeps(""))
        tick();
    again.position = ++position;
    offer_row(again, NULL, (struct message_offer){ .checks = true });
    check(result_of(position) == DONE);
    tick();
    last = first_saved((struct item_search){ ITEMS_EARLIER, "/b", .arrival = ARRIVAL_MAX });
    check(last.path && last.row.kind == PUT);
    item_fini(&last);
    skipped_ns += 2 * HOUR_NS;
    frozen_ns = 0;
    end_backup();
}

static void
a_path_below_a_file_destroys_no_version(void)
{
    begin();
    change("/d/f", "pruned");
    change("/g", "covered");
    reported.rows[position].has_ended = false;
    offer_row(row_at(position, "/g", MKDIR), NULL, plain);
    check(result_of(position) == DONE);
    change("/g/x", "junk");
    check(keeps("covered"));
    stop_backup();
    offered_series++;
    start_backup();
    prune("/d/f/x");
    check(in_place("grep -rqx pruned ."));
    end_backup();
}

/* The file of the first row has arrived, but a crash has lost its item. */
static void
config_apply_keeps_an_unrecorded_version(void)
{
    struct message_item next;

    begin();
    check(offer_pulls(++position, "/b", "first"));
    next = row_at(++position, "/b", PUT);
    next.mtime_ns *= 9;
    offer_row(next, "second", plain);
    tick();
    stop_backup();
    check(in_place("printf first > b && touch -d @1 b"));
    start_backup();
    next.position = ++position;
    reported.pull = 0;
    offer_row(next, "second", (struct message_offer){ .inlined = true, .evicts = true });
    check(result_of(position) == DONE && keeps("first") && in_place("test ! -e .knarr-aside"));
    end_backup();
}

/* As above, but all rows have the size and the time of the recorded copy, as after ransomware. */
static void
an_unrecorded_version_may_look_like_the_recorded_copy(void)
{
    begin();
    change("/b", "first");
    check(offer_pulls(++position, "/b", "other"));
    tick();
    stop_backup();
    check(in_place("printf other > new && touch -r b new && mv new b"));
    start_backup();
    change("/b", "third");
    check(in_place("grep -rqx first .knarr-prior && grep -rqx other .knarr-prior"));
    end_backup();
}

/*
 * Only with a new key does such a file get a hash that its old row lacks. Here, the file has another
 * mode instead. So the row identifies it, but fails to copy it, and is thinned out later.
 */
static void
begin_with_unused_content_file(void)
{
    struct message_item row;

    begin();
    for (char content[] = "a"; *content <= 'c'; content[0]++)
        change("/x", content);
    stop_backup();
    check(in_place("mkdir .knarr-kept && cd .knarr-kept && printf only >0000000000000002-1 && "
                   "chmod 700 *"));
    fault_plan("call=rename path=/.knarr-kept/ do=EIO");
    start_backup();
    row = row_at(++position, "/x", PUT);
    row.content_id = 2;
    row.holds = true;
    offer_row(row, "only", inlined);
    check(result_of(position) == RETRY);
    for (char content[] = "d"; *content <= 'g'; content[0]++)
        change("/x", content);
}

static void
a_prune_by_age_spares_a_young_content_file_without_a_row(void)
{
    begin_with_unused_content_file();
    pass_days(2);
    prune_before(NOON - DAY_NS);
    check(in_place("test -e .knarr-kept/0000000000000002-1"));
    prune_before(NOON + DAY_NS);
    check(in_place("test ! -e .knarr-kept/0000000000000002-1"));
    end_backup();
}

static void
a_content_file_that_no_row_has_used_stays_for_the_retention(void)
{
    begin_with_unused_content_file();
    pass_days(2);
    check(in_place("test -e .knarr-kept/0000000000000002-1"));
    pass_days(4);
    check(in_place("test ! -e .knarr-kept/0000000000000002-1"));
    end_backup();
}

/* See finish_last_series(). Only the last segment of the second series has its point. */
static void
a_row_ends_with_the_first_series_that_lacks_it(void)
{
    struct item old;

    begin();
    stop_backup();
    now_ns = NOON + HOUR_NS;
    offered_series++;
    start_backup();
    frozen_ns = monotonic_ns(); /* so no review runs in this session */
    offer_file(++position, "/b", "new", (struct message_offer){ .inlined = true, .awaited = true });
    check(result_of(position) == DONE);
    stop_backup();
    frozen_ns = 0;
    now_ns = NOON + 2 * HOUR_NS;
    offered_series++;
    start_backup();
    pass(SECOND_NS);
    old = oldest_row("/a");
    check(old.path && old.row.end_ns == NOON + HOUR_NS);
    item_fini(&old);
    end_backup();
}

/* See expiry_finish_zero_retention(). */
static void
a_longer_retention_brings_no_freed_version_back(void)
{
    begin_with_keep_days(0);
    change("/a", "new");
    skipped_ns += SECOND_NS;
    send_to_backup((struct message){ .tag = RETRY_NOW }, view_of(""));
    while (!keeps(""))
        check(clock_ms() < deadline_ms);
    crash();
    backup_keep_days = 30;
    start_backup();
    check(count_bad_versions() == 0);
    end_backup();
}

/* See record_keep_proof(). A recovery has run without this disk, which has the only copy of /a. */
static void
the_row_of_a_missing_file_keeps_the_hash_of_its_copy(void)
{
    struct message_item missing = row_at(1, "/a", PUT);
    struct item present;

    begin();
    stop_backup();
    offered_series++;
    start_backup();
    missing.position = ++position;
    missing.size = strlen("old");
    offer_row(missing, NULL, (struct message_offer){ .lost = true });
    check(result_of(position) == DONE);
    present = first_saved((struct item_search){ ITEMS_AT, .path = "/a" });
    check(present.row.position == position && copy_has(&present.copy, present.row.hash));
    item_fini(&present);
    end_backup();
}

static const struct test tests[] = {
    { "a row ends with the first series that lacks it",
        a_row_ends_with_the_first_series_that_lacks_it },
    { "a longer retention brings no freed version back",
        a_longer_retention_brings_no_freed_version_back },
    { "the row of a missing file keeps the hash of its copy",
        the_row_of_a_missing_file_keeps_the_hash_of_its_copy },
    { "a prune by age spares a young content file without a row",
        a_prune_by_age_spares_a_young_content_file_without_a_row },
    { "a content file that no row has used stays for the retention",
        a_content_file_that_no_row_has_used_stays_for_the_retention },
    { "a former primary keeps its rows although its marker does not fit",
        a_former_primary_keeps_its_rows_although_its_marker_does_not_fit },
    { "a file of a former primary is not taken for its outdated record",
        a_file_of_a_former_primary_is_not_taken_for_its_outdated_record },
    { "config apply keeps a version whose item a crash has lost",
        config_apply_keeps_an_unrecorded_version },
    { "a version without an item survives although it looks like the recorded copy",
        an_unrecorded_version_may_look_like_the_recorded_copy },
    { "a version without an item survives a later session",
        a_version_without_an_item_survives_a_later_session },
    { "a version without an item takes its place in the day",
        a_version_without_an_item_takes_its_place_in_the_day },
    { "a write whose last row has no content takes its place in the day",
        a_write_whose_last_row_has_no_content_takes_its_place_in_the_day },
    { "an expired tombstone is not kept again behind an older row",
        an_expired_tombstone_is_not_kept_again_behind_an_older_row },
    { "a path below a file destroys no version", a_path_below_a_file_destroys_no_version },
    { "redirected content stays for the retention, whatever its row says",
        redirected_content_stays_for_the_retention },
    { "with a retention of zero, a version ends at the next recovery point",
        with_a_retention_of_zero_a_version_ends_at_the_next_recovery_point },
    { "the last point before a retention is set stays for that retention",
        the_last_point_before_a_retention_is_set_stays_for_that_retention },
    { "a comparison keeps a version whose item a crash has lost",
        a_comparison_keeps_a_version_whose_item_a_crash_has_lost },
    { "a held file becomes a version when a client replaces it",
        a_held_file_becomes_a_version_when_a_client_replaces_it },
    { "after a lost catalog, the predecessor of a row is unknown",
        after_a_lost_catalog_the_predecessor_of_a_row_is_unknown },
    { "an unflushed file is written again before it becomes a version",
        an_unflushed_file_is_written_again_before_it_becomes_a_version },
    { "a lone row costs one sync", a_lone_row_costs_one_sync },
    { "the intake log keeps the versions of awaited changes",
        the_intake_log_keeps_the_versions_of_awaited_changes },
    { "a full place keeps the rows of its intake log",
        a_full_place_keeps_the_rows_of_its_intake_log },
    { "a busy path keeps its first and last versions and an hourly point",
        a_busy_path_keeps_its_first_and_last_versions_and_an_hourly_point },
    { "a version with a new key keeps its place in the day",
        a_version_with_a_new_key_keeps_its_place_in_the_day },
    { "changes of the owner push out no content", changes_of_the_owner_push_out_no_content },
    { "a jump of the clock and a lower setting end no version",
        a_jump_of_the_clock_and_a_lower_setting_end_no_version },
    { "a repeated seq and forged fields do not rewrite the past",
        a_repeated_seq_and_forged_fields_do_not_rewrite_the_past },
    { "a renamed file is stored once and stays after its removal",
        a_renamed_file_is_stored_once_and_stays_after_its_removal },
    { "a file stays while a kept version is its prefix",
        a_file_stays_while_a_kept_version_is_its_prefix },
    { "the first append after a rename keeps the renamed version",
        the_first_append_after_a_rename_keeps_the_renamed_version },
    { "an append that overtakes a rename keeps the renamed version",
        an_append_that_overtakes_a_rename_keeps_the_renamed_version },
    { "a new series and a prune of files destroy no version",
        a_new_series_and_a_prune_of_files_destroy_no_version },
};

TEST_MAIN(tests)
