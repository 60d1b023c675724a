/*
 * clocks - the numbers by which a backup orders and ages its history. We keep them ourselves, because
 * a recovery or a hostile server can set the server's seqs and times back.
 */
#include "actors/backup/core/core.h"

#include "base/clock.h"

#include <sys/param.h>

uint64_t
backup_use_ns(struct backup *self)
{
    struct message_segment *head = &self->manifest.head;
    const uint64_t now_ns = clock_wall_ns();

    head->use_ns +=
        head->use_ns == 0 ? now_ns : MAX(thinning_use_between(head->clock_ns, now_ns), 1);
    head->clock_ns = now_ns;
    return head->use_ns;
}

/* The counter never falls behind the time, so it repeats no number even if the head is lost. */
uint64_t
backup_next_arrival(struct backup *self)
{
    struct message_segment *head = &self->manifest.head;
    const uint64_t now_us = clock_wall_ns() / 1000;

    head->arrival = MAX(head->arrival + 1, now_us);
    return head->arrival;
}

/*
 * A change that the server has replayed after a crash has the time of its record in the journal.
 * Our last point may have come while it was still under way, so a slightly earlier time counts as
 * just after that point.
 */
uint64_t
backup_since_ns(const struct backup *self, uint64_t claimed_ns)
{
    enum { UNDER_WAY_S = 10 };
    const uint64_t point_ns = self->manifest.head.point_ns;

    if (claimed_ns < point_ns && point_ns - claimed_ns < UNDER_WAY_S * SECOND_NS)
        claimed_ns = point_ns + 1;
    return thinning_since_ns(claimed_ns, point_ns, clock_wall_ns());
}
