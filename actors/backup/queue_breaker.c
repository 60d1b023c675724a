/*
 * The circuit breaker: is a failure the fault of the backup or of the path?
 *
 * After a few failures in a row, of any paths, the breaker opens. The queue then sends only one
 * probe after each wait, and blames no path. But failed paths go after all other paths. Otherwise a
 * file that the backup cannot take (no space, no permission) would be the probe every time.
 *
 * The probe is the smallest file, because it costs least. While only one path has failed, another
 * path can be the probe without a wait.
 *
 * Some failures do not count, because the backup does answer. See queue_backoff.c.
 */

#include "actors/backup/queue_internal.h"

#include "base/clock.h"

enum {
    BREAKER_FAILURES = 3, /* in a row, without a success in between */
    BACKOFF_DOUBLINGS = 20,
    JITTER_MS = 50,
};

/* xorshift64 is good enough for jitter, and a seed makes a run repeatable. */
static uint64_t
random_below(struct queues *queues, uint64_t bound)
{
    queues->random ^= queues->random << 13;
    queues->random ^= queues->random >> 7;
    queues->random ^= queues->random << 17;
    return bound ? queues->random % bound : 0;
}

uint64_t
queue_backoff_ms(struct queues *queues, unsigned doublings, uint64_t most)
{
    uint64_t wait = queues->args.backoff_base_ms
        << (doublings < BACKOFF_DOUBLINGS ? doublings : BACKOFF_DOUBLINGS);

    return (wait < most ? wait : most) + random_below(queues, JITTER_MS);
}

void
queue_set_reason(char **place, struct view reason)
{
    free(*place);
    *place = view_dup(reason);
}

void
queue_note_success(struct queue *q)
{
    q->in_a_row = 0;
    q->openings = 0;
    q->is_open = false;
    q->successes++;
    q->suspects = 0;
    free(q->reason);
    q->reason = NULL;
}

static bool
is_suspect(const struct queue *q, const struct item *item)
{
    return item->suspect_in == q->successes + 1;
}

/* A cancelled walk has no item, and counts as a new suspect each time. */
static void
suspect(struct queue *q, struct item *item)
{
    q->suspects += !item || !is_suspect(q, item);
    if (item)
        item->suspect_in = q->successes + 1;
}

bool
queue_note_failure(struct queues *queues, struct queue *q, const struct sent *sent,
    enum outcome outcome, enum cause cause, struct view reason)
{
    q->failures++;
    queue_set_reason(&q->reason, reason);
    if (queue_blames_path(sent->item, outcome, cause)) {
        q->is_open = q->is_open && !sent->is_probe;
        return false;
    }
    q->in_a_row++;
    suspect(q, sent->item);
    if (q->is_open && !sent->is_probe)
        return true;
    if (!q->is_open && q->in_a_row < BREAKER_FAILURES)
        return false;
    q->is_open = true;
    q->probe_due_ms =
        clock_ms() + queue_backoff_ms(queues, q->openings++, queues->args.breaker_max_ms);
    return true;
}

uint64_t
queue_probe_ms(const struct queue *q)
{
    return q->suspects == 1 && q->ready && !is_suspect(q, q->ready) ? 0 : q->probe_due_ms;
}

static bool
is_file(const struct item *item)
{
    return item->kind == PUT || item->kind == SYNC_PATH;
}

/* A pending RENAME needs strict order. Otherwise a later file may go first, as after a backoff. */
struct item *
queue_probe(struct queue *q)
{
    struct item *probe = q->ready, *item;

    if (!probe || !is_file(probe) || q->detached > 0)
        return probe;
    DL_FOREACH(q->ready, item)
    {
        if (is_file(item) && item->size < probe->size)
            probe = item;
    }
    return probe;
}

const char *
queue_down_by(const struct queues *queues, unsigned backup)
{
    const struct queue *q = &queues->of[backup];

    if (q->shut_by)
        return q->shut_by;
    return q->is_open ? q->reason ? q->reason : "" : NULL;
}
