/* A backup with four days and two months. Its clock starts on 4 October. */

#include "base/fault/fault.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

static void
begin_with_months(uint64_t months)
{
    backup_keep_months = months;
    begin();
}

/* Let days go by with one change on each. The reviews run a little behind the changes. */
static void
live(unsigned days)
{
    while (days-- > 0) {
        now_ns += DAY_NS;
        tick();
    }
    pass(0);
}

/* End on 10 December, with versions from the middle and the end of each month. */
static void
live_until_december(void)
{
    live(10);
    change("/a", "october");
    live(25);
    change("/a", "early");
    live(10);
    change("/a", "november");
    live(15);
    change("/a", "december");
    live(7);
}

static void
only_the_ends_of_the_newest_months_stay(void)
{
    begin_with_months(2);
    live_until_december();
    check(keeps("november october"));
    live(21); /* 31 December */
    check(keeps("november october") && count_bad_versions() == 0);
    live(4);
    check(keeps("november"));
    live(30);
    check(keeps("") && count_bad_versions() == 0);
    end_backup();
}

static void
a_history_without_months_gains_the_end_that_it_still_has(void)
{
    begin_with_months(0);
    live(28); /* 1 November */
    change("/a", "new");
    stop_backup();
    backup_keep_months = 2;
    start_backup();
    live(10);
    check(keeps("old"));
    end_backup();
}

static void
a_backup_that_was_away_keeps_the_state_that_it_had(void)
{
    begin_with_months(2);
    tick();
    stop_backup();
    now_ns += 90 * DAY_NS;
    start_backup();
    change("/a", "new");
    live(10);
    check(keeps("old"));
    end_backup();
}

static void
a_clock_that_jumps_ends_no_month(void)
{
    begin_with_months(2);
    live_until_december();
    for (int i = 0; i < 4; i++) {
        pass(3650 * DAY_NS);
        now_ns -= 7300 * DAY_NS;
        pass(0);
        now_ns += 3650 * DAY_NS;
    }
    check(keeps("november october") && count_bad_versions() == 0);
    end_backup();
}

static void
a_removal_stays_as_long_as_a_month_has_the_file(void)
{
    struct item last;

    begin_with_months(2);
    live(30);
    change("/a", "new");
    change("/a", nullptr);
    live(10);
    last = first_saved((struct item_search){ ITEMS_EARLIER, "/a", .arrival = INT64_MAX });
    check(keeps("old") && last.path && last.row.kind == REMOVE);
    item_fini(&last);
    live(55);
    check(keeps("") && !oldest_row("/a").path);
    end_backup();
}

static void
stay_full(unsigned days)
{
    while (days-- > 0) {
        now_ns += DAY_NS;
        pass_while_full();
    }
}

static void
a_full_place_gives_up_one_month_in_a_week(void)
{
    begin_with_months(12);
    live_until_december();
    fill_place();
    stay_full(7);
    check(keeps("november"));
    stay_full(1);
    check(keeps(""));
    end_backup();
    fault_plan(nullptr);
}

static void
a_restart_does_not_shorten_that_week(void)
{
    begin_with_months(12);
    live_until_december();
    fill_place();
    stay_full(1);
    fault_plan(nullptr);
    live(1);
    stop_backup();
    start_backup();
    tick();
    fill_place();
    stay_full(1);
    check(keeps("november"));
    end_backup();
    fault_plan(nullptr);
}

/* Invariant V3 in versions.h. */
static void
a_scan_does_not_miss_a_month_that_a_full_place_has_given_up(void)
{
    begin_with_months(12);
    live_until_december();
    fill_place();
    stay_full(1);
    crash();
    start_backup();
    check(keeps("november") && count_bad_versions() == 0);
    end_backup();
}

/* The shell does what the full place did before the crash. See may_serve_present_row(). */
static void
a_prune_spares_a_version_whose_end_a_crash_has_lost(void)
{
    begin_with_months(12);
    live_until_december();
    change("/b", "fresh");
    pass(0);
    stop_backup();
    check(in_place("mv b .knarr-prior/$(sha256sum <b | cut -c-64)"));
    start_backup();
    count_bad_versions(); /* the scan finds the prior */
    pass(0);
    prune_before(now_ns - DAY_NS);
    check(keeps("fresh"));
    end_backup();
}

static void
a_scan_misses_a_months_content_that_is_gone(void)
{
    begin_with_months(2);
    live_until_december();
    pass(3650 * DAY_NS);
    check(in_place("rm $(grep -rl october .knarr-prior)"));
    check(count_bad_versions() == 1 && keeps("november"));
    end_backup();
}

static void
a_point_from_a_clock_that_was_behind_lets_no_prune_take_later_months(void)
{
    begin_with_months(12);
    live_until_december();
    now_ns -= 3650 * DAY_NS;
    live(2);
    now_ns += 3650 * DAY_NS;
    live(1);
    prune_before(now_ns - 400 * DAY_NS);
    live(1);
    check(keeps("november october"));
    end_backup();
}

static void
a_scan_does_not_miss_a_freed_prior_that_a_later_version_has_claimed(void)
{
    begin_with_months(12);
    change("/a", "twin");
    change("/b", "twin");
    live(6);
    change("/a", "new");
    live(3);
    fill_place();
    stay_full(3);
    check(keeps(""));
    now_ns -= 3 * DAY_NS; /* so that the rename comes before the version expires again */
    crash();
    start_backup();
    rename_file("/b", "/c", "twin");
    tick();
    check(count_bad_versions() == 0);
    end_backup();
}

/* Let a file fail on each of some days, while segments fit. It has 5 bytes, or exceeds the disk. */
static void
offer_in_vain(uint64_t size, unsigned days)
{
    static const uint8_t hash[CONTENT_HASH_BYTES] = { 1 };

    fault_plan("call=rename,link path=/big do=ENOSPC");
    while (days-- > 0) {
        struct message_item row = row_at(++position, "/big", PUT);

        row.size = size;
        row.hash = content_hash_view(hash);
        now_ns += DAY_NS;
        offer_row(row, size == 5 ? "small" : nullptr, size == 5 ? inlined : plain);
        check(result_of(position) == RETRY);
        for (int i = 0; i < 4; i++)
            tick();
    }
    fault_plan(nullptr);
}

static void
a_file_that_can_never_fit_costs_no_month(void)
{
    begin_with_months(12);
    live_until_december();
    offer_in_vain(UINT64_C(1) << 50, 9);
    check(keeps("november october"));
    offer_in_vain(5, 1);
    check(keeps("november"));
    end_backup();
}

static void
a_file_that_can_never_fit_does_not_cost_the_last_point(void)
{
    begin_with_months(12);
    tick();
    offer_in_vain(UINT64_C(1) << 50, 1);
    change("/a", "new");
    offer_in_vain(UINT64_C(1) << 50, 7);
    check(keeps("old"));
    end_backup();
}

static void
a_scan_does_not_miss_a_given_up_month_after_the_clock_has_gone_back(void)
{
    begin_with_months(12);
    live(10);
    change("/a", "october");
    live(25);
    now_ns += 3650 * DAY_NS;
    change("/a", "november");
    tick();
    now_ns -= 3650 * DAY_NS;
    live(10);
    check(keeps("october"));
    fill_place();
    stay_full(9);
    check(keeps(""));
    crash();
    start_backup();
    check(count_bad_versions() == 0);
    end_backup();
}

static void
a_scan_does_not_miss_an_expired_version_after_the_clock_has_gone_back(void)
{
    begin_with_months(0);
    change("/a", "new");
    live(1);
    fill_place();
    stay_full(4);
    check(keeps(""));
    now_ns -= 30 * DAY_NS;
    crash();
    start_backup();
    check(count_bad_versions() == 0);
    live(1);
    check(in_place("test ! -e .knarr-prune-use"));
    end_backup();
}

static void
a_note_that_has_lost_its_time_ends_no_version(void)
{
    begin_with_months(0);
    change("/a", "new");
    live(1);
    stop_backup();
    check(in_place("touch -d '2030-01-01 12:00:01' .knarr-prune-use"));
    start_backup();
    live(1);
    check(keeps("old"));
    end_backup();
}

/* Ask as `ls --at TIME --consistent` does. */
static void
read_point_at(uint64_t at_ns)
{
    struct bytes question = {};

    message_append(
        &(struct message){ .tag = LIST_PAST,
            .list_past = { .path = view_of("/a"), .at_ns = at_ns, .is_consistent = true } },
        &question);
    send_to_backup((struct message){ .tag = ACCESS,
                       .access = { .kind = ACCESS_HISTORY, .path = view_of("/") } },
        bytes_view(&question));
    for (reported.was_accessed = false; !reported.was_accessed;)
        receive_report();
    check(reported.access == DONE);
    bytes_free(&question);
}

/* All changes come within one second, so only the reader keeps the point with "e". */
static void
a_point_stays_while_somebody_reads_it(void)
{
    uint64_t chosen_ns = 0;

    begin();
    for (char content[] = "a"; *content <= 'j'; content[0]++) {
        change("/a", content);
        pass(0);
        if (*content == 'e') {
            chosen_ns = now_ns;
            read_point_at(chosen_ns);
        }
        now_ns += SECOND_NS / 100;
    }
    for (int i = 0; i < 4; i++) {
        skipped_ns += HOUR_NS * 2 / 3;
        pass(HOUR_NS * 2 / 3);
        read_point_at(chosen_ns);
    }
    check(keeps("a b e g h i old"));
    skipped_ns += HOUR_NS;
    pass_days(1);
    check(keeps("a b g h i old"));
    end_backup();
}

static const struct test tests[] = {
    { "a prune spares a version whose end a crash has lost",
        a_prune_spares_a_version_whose_end_a_crash_has_lost },
    { "a point stays while somebody reads it", a_point_stays_while_somebody_reads_it },
    { "a file that can never fit costs no month", a_file_that_can_never_fit_costs_no_month },
    { "a file that can never fit does not cost the last point",
        a_file_that_can_never_fit_does_not_cost_the_last_point },
    { "a scan does not miss a given-up month after the clock has gone back",
        a_scan_does_not_miss_a_given_up_month_after_the_clock_has_gone_back },
    { "a scan does not miss an expired version after the clock has gone back",
        a_scan_does_not_miss_an_expired_version_after_the_clock_has_gone_back },
    { "a note that has lost its time ends no version",
        a_note_that_has_lost_its_time_ends_no_version },
    { "a scan does not miss a freed prior that a later version has claimed",
        a_scan_does_not_miss_a_freed_prior_that_a_later_version_has_claimed },
    { "a point from a clock that was behind lets no prune take later months",
        a_point_from_a_clock_that_was_behind_lets_no_prune_take_later_months },
    { "only the ends of the newest months stay", only_the_ends_of_the_newest_months_stay },
    { "a history without months gains the end that it still has",
        a_history_without_months_gains_the_end_that_it_still_has },
    { "a backup that was away keeps the state that it had",
        a_backup_that_was_away_keeps_the_state_that_it_had },
    { "a clock that jumps ends no month", a_clock_that_jumps_ends_no_month },
    { "a removal stays as long as a month has the file",
        a_removal_stays_as_long_as_a_month_has_the_file },
    { "a full place gives up one month in a week", a_full_place_gives_up_one_month_in_a_week },
    { "a restart does not shorten that week", a_restart_does_not_shorten_that_week },
    { "a scan does not miss a month that a full place has given up",
        a_scan_does_not_miss_a_month_that_a_full_place_has_given_up },
    { "a scan misses a month's content that is gone", a_scan_misses_a_months_content_that_is_gone },
};

TEST_MAIN(tests)
