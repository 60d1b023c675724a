/* How far back the undos of an alarm may go. tests/stories/files/alarm_story.py has the bursts themselves. */

#include "actors/journal/alarm/bursts.h"

#include "tests/check.h"

static const uint64_t hour_ns = UINT64_C(3600) * 1000000000;

static void
overwrite(struct bursts *bursts, uint64_t at_ns, unsigned files)
{
    for (unsigned i = 0; i < files; i++) {
        bursts_note_damage(bursts, (struct damage){ .at_ns = at_ns + i, .is_overwrite = true });
        bursts_count(bursts, bursts->lost + 1, false);
    }
}

/* Lose some files each hour, and then a hundred at once. */
static uint64_t
earliest_undo_after(unsigned hourly_files)
{
    struct bursts bursts = { .lost = 0 };

    for (unsigned hour = 1; hour <= 5; hour++)
        overwrite(&bursts, hour * hour_ns, hourly_files);
    overwrite(&bursts, 9 * hour_ns, 100);
    bursts_date(&bursts);
    check(bursts_undo(&bursts, bursts.lost).at_ns == 9 * hour_ns - 1);
    return bursts_earliest_undo_ns(&bursts, 9 * hour_ns - 1);
}

static void
only_a_large_loss_before_the_burst_may_need_an_earlier_undo(void)
{
    check(earliest_undo_after(1) == 9 * hour_ns - 1);
    check(earliest_undo_after(10) == hour_ns - 1);
}

static const struct test tests[] = {
    { "only a large loss before the burst may need an earlier undo",
        only_a_large_loss_before_the_burst_may_need_an_earlier_undo },
};

TEST_MAIN(tests)
