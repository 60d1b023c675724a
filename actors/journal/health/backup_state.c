/*
 * backup_state - the state and the lag of a backup, for the status and for the verdict.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/rows/findings.h"
#include "base/clock.h"

#include <sys/param.h>

enum { BEHIND_MS = 5000 }; /* with a longer lag, a backup is "behind", not "syncing" */

/*
 * Return the age of the oldest change that the backup lacks. A later change of a path hides the
 * older change, so the rows alone may show too little lag.
 */
uint64_t
status_lag_ms(struct journal *self, unsigned b, const struct backlog *backlog)
{
    const struct feed *feed = feed_of(self, b);
    const uint64_t now_ns = clock_wall_ns();
    const bool knows_begin = feed->behind_ms > 0 && feed->failed == 0;
    const bool is_clock_set_back = now_ns < backlog->oldest_ns;

    if (!backlog->oldest[0])
        return 0;
    if (knows_begin && (!feed->session.is_open || backlog->hides_change || is_clock_set_back))
        return 1 + clock_ms() - feed->behind_ms;
    if (is_clock_set_back)
        return 1 + (clock_ns() - self->health->replay_began_ns) / 1000000;
    return 1 + (now_ns - backlog->oldest_ns) / 1000000;
}

uint64_t
status_own_lag_ms(struct journal *self, unsigned b, const struct backlog *backlog)
{
    const uint64_t now_ns = clock_wall_ns();

    if (backlog->excused == 0)
        return status_lag_ms(self, b, backlog);
    if (backlog->unexcused_ns == 0)
        return 0;
    return 1 + (now_ns - MIN(now_ns, backlog->unexcused_ns)) / 1000000;
}

/* Return the state of an absent disk with away_days. */
static enum backup_state
absent_state(struct journal *self, unsigned b, struct report *reason)
{
    const char *gap = away_gap(self, b);
    struct report dates, limited;
    const char *cause =
        limits_is_paused(self, b) ? limits_reason(self, b, &limited) : feed_of(self, b)->down.text;

    away_describe(self, b, &dates);
    if (*gap)
        report_set(reason, RETRY, CAUSE_NONE,
            "away_days does not apply, because the backup %s; %s; %s", gap, dates.text, cause);
    else
        report_set(reason, RETRY, CAUSE_NONE, "%s; %s", dates.text, cause);
    return away_is_excused(self, b) ? STATE_AWAY : STATE_DOWN;
}

/* Return the state of a backup that is neither down nor paused. */
static enum backup_state
open_state(struct journal *self, unsigned b, const struct backlog *backlog)
{
    const bool have_all_failed = backlog->faults > 0 && backlog->rows == feed_of(self, b)->failed;
    const bool lacks_only_point = !backlog->oldest[0] &&
        catalog_finding_at(self->catalog, self->ids[b], "/") == FINDING_NO_RECOVERY_POINT;

    if (feed_is_idle(self, b))
        return findings_have_wrong_copy(self, b) ? STATE_STALLED : STATE_IDLE;
    if (have_all_failed || lacks_only_point)
        return STATE_STALLED;
    if (feed_is_filling(self, b) || leader_lacks(self, b))
        return STATE_FILLING;
    return status_lag_ms(self, b, backlog) < BEHIND_MS ? STATE_SYNCING : STATE_BEHIND;
}

enum backup_state
status_state(struct journal *self, unsigned b, const struct backlog *backlog, struct report *reason)
{
    const char *down = feed_down_reason(self, b);
    const bool is_paused = limits_is_paused(self, b);
    struct report limited;

    if (away_is_absent(self, b))
        return absent_state(self, b, reason);
    limits_reason(self, b, &limited);
    if (down && is_paused)
        report_set(reason, RETRY, CAUSE_NONE, "also paused (%s); %s", limited.text, down);
    else if (down)
        report_set(reason, RETRY, CAUSE_NONE, "%s", down);
    else if (is_paused || (backlog->rows > 0 && !backlog->reason[0]))
        *reason = limited;
    else
        report_set(reason, RETRY, CAUSE_NONE, "%s", backlog->reason);
    limits_withhold_prune(self, reason);
    if (down)
        return STATE_DOWN;
    return is_paused ? STATE_PAUSED : open_state(self, b, backlog);
}
