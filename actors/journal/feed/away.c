/*
 * away - a disk that travels is no fault for `away_days`.
 *
 * The days count from the last time with an open place. Only a pause, an unmounted disk or a worker
 * without a connection is excused. A disk that is there and fails is down at once.
 */
#include "actors/journal/feed/feed_internal.h"

#include "base/clock.h"

#include <time.h>

enum { SAVE_S = 3600, DAY_S = 86400, DATE_BYTES = 32 };

/*
 * Request a checkpoint when the disk leaves, and each hour while the disk is there. A checkpoint
 * saves the time, but an idle server makes no checkpoints.
 */
void
away_note_seen(struct journal *self, unsigned b, bool is_leaving)
{
    const struct feed *feed = &self->feeds->at[b];

    if (self->conf->backups[b].away_days > 0 && feed->session.is_open && !self->is_finishing &&
        (is_leaving || clock_wall_ns() / 1000000000 - feed->record.seen_s >= SAVE_S))
        journal_touch(self);
}

static const char *
date_text(uint64_t at_s, char text[DATE_BYTES])
{
    struct tm parts = { .tm_mday = 1 };

    localtime_r(&(time_t){ (time_t) at_s }, &parts);
    strftime(text, DATE_BYTES, "%Y-%m-%d %H:%M", &parts);
    return text;
}

bool
away_is_absent(struct journal *self, unsigned b)
{
    const struct feed *feed = &self->feeds->at[b];

    if (self->conf->backups[b].away_days == 0 || feed->record.seen_s == 0 || feed->session.is_open)
        return false;
    return feed_down_reason(self, b) ? feed->down.cause == CAUSE_NOT_FOUND
                                     : limits_is_paused(self, b);
}

static uint64_t
due_s_of(const struct journal *self, unsigned b)
{
    return self->feeds->at[b].record.seen_s + self->conf->backups[b].away_days * DAY_S;
}

/*
 * Return true if the away_days are over. A departure in the future comes from a wrong clock, and
 * must not excuse the disk for years.
 */
bool
away_is_overdue(const struct journal *self, unsigned b)
{
    const uint64_t now_s = clock_wall_ns() / 1000000000;

    return now_s >= due_s_of(self, b) || self->feeds->at[b].record.seen_s > now_s + DAY_S;
}

const char *
away_describe(const struct journal *self, unsigned b, struct report *report)
{
    char seen[DATE_BYTES], due[DATE_BYTES];

    report_set(report, RETRY, CAUSE_NONE, "away since %s, %s back by %s",
        date_text(self->feeds->at[b].record.seen_s, seen),
        away_is_overdue(self, b) ? "was due" : "due", date_text(due_s_of(self, b), due));
    return report->text;
}
