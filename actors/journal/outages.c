/*
 * outages - two log lines for each outage of a backup.
 *
 *     up ──down──▶ backup_down ──up──▶ catching up ──backlog is applied──▶ backup_up
 *                      ▲                     │
 *                      └────── down again ───┘      the same outage: no new line
 */

#include "actors/journal/journal_internal.h"

#include "base/clock.h"
#include "base/log.h"

#include <inttypes.h>

enum { LOOK_MS = 1000 };

static uint64_t
applied_by(struct journal *self, unsigned backup)
{
    struct queue_state is;

    queue_state(self->queues, backup, &is);
    return is.applied;
}

static void
begin(struct journal *self, unsigned backup, const char *reason, uint64_t now)
{
    self->outages[backup] = (struct outage){ .since_ms = now, .applied = applied_by(self, backup) };
    LOG(WARN, "backup_down", "backup=%s reason=%s", self->backups[backup].name, log_quote(reason));
}

/* Paths that back off for another reason do not count. */
static bool
has_caught_up(const struct queue_state *is, uint64_t up_for_ms)
{
    return is->pending <= is->dead + is->quarantined || is->lag_ms <= up_for_ms;
}

static void
end(struct journal *self, unsigned backup, uint64_t now)
{
    struct outage *outage = &self->outages[backup];
    struct queue_state is;

    outage->look_ms = now + LOOK_MS;
    queue_state(self->queues, backup, &is);
    if (!has_caught_up(&is, now - outage->up_ms))
        return;
    LOG(INFO, "backup_up", "backup=%s after=%" PRIu64 "s caught_up=%" PRIu64,
        self->backups[backup].name, (now - outage->since_ms) / 1000, is.applied - outage->applied);
    *outage = (struct outage){ 0 };
}

uint64_t
outages_work(struct journal *self)
{
    uint64_t now = clock_ms(), due = UINT64_MAX;

    for (unsigned b = 0; b < self->backup_count; b++) {
        struct outage *outage = &self->outages[b];
        const char *reason = queue_down_by(self->queues, b);

        if (reason && outage->since_ms == 0)
            begin(self, b, reason, now);
        if (reason)
            outage->up_ms = 0;
        if (reason || outage->since_ms == 0)
            continue;
        if (outage->up_ms == 0)
            outage->up_ms = outage->look_ms = now;
        if (now >= outage->look_ms)
            end(self, b, now);
        if (outage->since_ms > 0 && outage->look_ms < due)
            due = outage->look_ms;
    }
    return due;
}
