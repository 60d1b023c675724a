/* A further attempt at a failed row, when the manifest lacks that row. */

#include "base/fault/fault.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

/* Offer the row of /b again. The time must stand still, or a segment could be due anyway. */
static bool
retry_pulls(uint64_t row)
{
    reported.rows[row].has_ended = false;
    reported.pull = 0;
    offer_file(row, "/b", "new", (struct message_offer){ .resent = true });
    while (!reported.pull && !reported.rows[row].has_ended)
        receive_report();
    return reported.pull != 0;
}

static void
a_row_that_failed_in_a_full_place_is_announced_when_space_returns(void)
{
    begin();
    tick(); /* empties the intake log, whose reserve would take the segment */
    frozen_ns = monotonic_ns();
    fill_place();
    offer_file(3, "/b", "new", plain);
    check(result_of(3) == RETRY);
    fault_plan(NULL);
    check(retry_pulls(3) && manifest_says("/b", 3, ITEM_FAILED));
    frozen_ns = 0;
    end_backup();
}

/* The segments vanish. The backup has noticed that, but has not yet written the old items again. */
static void
a_failed_row_is_announced_again_while_the_manifest_has_a_gap(void)
{
    begin();
    check(offer_pulls(++position, "/b", "new"));
    supply_content("bad");
    while (reported.saved < 2)
        receive_report();
    frozen_ns = monotonic_ns();
    check(in_place("rm .knarr-manifest/*"));
    frozen_ns += REPORT_MS * (SECOND_NS / 1000);
    check(ask_backup(ACCESS_READ, "/a") == DONE); /* only wakes the backup */
    while (!in_place("ls .knarr-manifest | grep -q ."))
        receive_report();
    check(retry_pulls(2));
    check(manifest_says("/b", 2, ITEM_ANNOUNCED) || manifest_says("/b", 2, ITEM_FAILED));
    frozen_ns = 0;
    end_backup();
}

static const struct test tests[] = {
    { "a row that failed in a full place is announced when space returns",
        a_row_that_failed_in_a_full_place_is_announced_when_space_returns },
    { "a failed row is announced again while the manifest has a gap",
        a_failed_row_is_announced_again_while_the_manifest_has_a_gap },
};

TEST_MAIN(tests)
