/*
 * Paths that back off after a failure, until the cause of the failure is gone.
 *
 * A path backs off for a long time if it fails while other paths succeed. An operator may fix
 * permissions or free disk space without notifying knarr. So after growing waits, at most
 * `breaker_max_ms`, the queue sends one path per cause again: the probe.
 *
 *     failed ──backoff──▶ probe of the cause ──done──▶ all paths with this cause are due
 *                                └───────── failed ──▶ backs off, after the other paths
 *
 * If no space is left, the probe is the smallest file. When a file does not fit, larger files back
 * off without an attempt. So small files never wait for large files, and a full disk costs few
 * attempts. A removal frees space: then large files are sent again.
 */

#include "actors/backup/queue_internal.h"

#include "base/clock.h"

static bool
is_removal(const struct item *item)
{
    return item->removes && item->size == 0;
}

/*
 * A bucket may forbid deletion but still accept new files. And a path that is known to fail gives
 * no new information about the backup.
 */
bool
queue_blames_path(const struct item *item, enum outcome outcome, enum cause cause)
{
    return outcome == REFUSED || cause == CAUSE_NO_SPACE ||
        (item && item->is_probe && item->was_quarantined) ||
        (item && cause == CAUSE_PERMISSION_DENIED && is_removal(item));
}

/* A file that a RENAME moves is always sent, because the RENAME waits for the result. */
static bool
has_no_space(const struct queue *q, const struct item *item)
{
    return q->no_space_bytes > 0 && item->size >= q->no_space_bytes && q->detached == 0 &&
        item->is_newest && !item->compares && !item->is_probe &&
        (item->kind == PUT || item->kind == SYNC_PATH);
}

uint64_t
queue_cause_ms(const struct queue *q)
{
    return q->backing_off && !q->is_open && q->cause_due_ms > 0 ? q->cause_due_ms : UINT64_MAX;
}

static void
retry(struct queue *q, struct item *item)
{
    queue_unlist(q, item);
    item->state = READY;
    queue_list(q, item, false);
}

/*
 * A tree is never a probe, because each probe would compare the whole tree. An old copy that waits
 * for the new copy is no probe either.
 */
void
queue_probe_causes(struct queues *queues, struct queue *q)
{
    struct item *probes[CAUSES] = { NULL }, *item;

    if (clock_ms() < queue_cause_ms(q))
        return;
    DL_FOREACH(q->backing_off, item)
    {
        struct item **probe = &probes[item->cause];

        if (item->kind != SYNC_TREE && !item->is_held &&
            (!*probe || (item->cause == CAUSE_NO_SPACE && item->size < (*probe)->size)))
            *probe = item;
    }
    for (unsigned cause = 0; cause < CAUSES; cause++) {
        if (!probes[cause])
            continue;
        probes[cause]->is_probe = true;
        probes[cause]->was_dead = probes[cause]->is_dead;
        probes[cause]->was_quarantined = probes[cause]->is_quarantined;
        retry(q, probes[cause]);
    }
    q->cause_due_ms =
        clock_ms() + queue_backoff_ms(queues, ++q->cause_probes, queues->args.breaker_max_ms);
}

/* `item` is NULL if the walk of a tree was cancelled. */
static bool
count_probe(const struct item *item, uint64_t counts[2])
{
    if (!item || !item->is_probe)
        return false;
    counts[false] += item->was_quarantined;
    counts[true] += item->was_dead;
    return true;
}

bool
queue_only_probes(const struct queue *q, uint64_t counts[2])
{
    const struct sent *sent, *next;
    const struct item *item = q->ready;

    counts[false] = counts[true] = 0;
    while (item && count_probe(item, counts))
        item = item->next;
    if (item)
        return false;
    HASH_ITER(hh, q->sent, sent, next)
    {
        if (!count_probe(sent->item, counts))
            return false;
    }
    return true;
}

static void
retry_all_of(struct queues *queues, struct queue *q, enum cause cause)
{
    struct item *item, *next;

    q->cause_probes = 0;
    DL_FOREACH_SAFE(q->backing_off, item, next)
    {
        if (item->cause == cause)
            retry(q, item);
    }
    queue_retry_parked(queues, q, ""); /* rows do not record the cause */
}

void
queue_back_off_until(struct queue *q, struct item *item, uint64_t due_ms)
{
    item->state = BACKING_OFF;
    item->due_ms = due_ms;
    item->is_probe = false;
    queue_list(q, item, false);
}

static void
note_cause(struct queues *queues, struct queue *q, struct item *item, enum cause cause)
{
    const uint64_t size = item->size > 0 ? item->size : 1;

    item->cause = (uint8_t) cause;
    if (cause == CAUSE_NO_SPACE && (q->no_space_bytes == 0 || size < q->no_space_bytes))
        q->no_space_bytes = size;
    if (queue_cause_ms(q) < UINT64_MAX)
        return;
    if (!item->is_probe) /* a probe was the only failed item, so its waits keep growing */
        q->cause_probes = 0;
    q->cause_due_ms =
        clock_ms() + queue_backoff_ms(queues, q->cause_probes, queues->args.breaker_max_ms);
}

void
queue_back_off(struct queues *queues, struct queue *q, struct item *item, enum outcome outcome,
    enum cause cause)
{
    uint64_t wait = queues->args.quarantine_ms;

    note_cause(queues, q, item, cause);
    item->tries++;
    if (outcome == REFUSED) {
        item->is_dead = true;
    } else if (queue_blames_path(item, outcome, cause)) {
        item->is_quarantined = true;
    } else if (item->tries < queues->args.retries_per_round) {
        wait = queue_backoff_ms(queues, item->tries - 1u, queues->args.retry_interval_ms);
    } else {
        item->tries = 0;
        item->rounds++;
        item->is_quarantined = item->rounds >= queues->args.quarantine_after;
        wait = item->is_quarantined ? wait : queues->args.retry_interval_ms;
    }
    q->dead += item->is_dead;
    q->quarantined += item->is_quarantined;
    queue_back_off_until(q, item, clock_ms() + wait);
}

/* Files at the head of the queue back off without an attempt if they are known not to fit. */
void
queue_pass_over(struct queues *queues, struct queue *q)
{
    const struct view reason = view_of("no space is left for a file of this size");
    struct item *item = q->ready;

    while (item && has_no_space(q, item)) {
        queue_unlist(q, item);
        queue_drop_body(q, item);
        queue_set_reason(&item->reason, reason);
        wait_blame(item->links, queue_index(queues, q), CAUSE_NO_SPACE, reason);
        item->kind = SYNC_PATH;
        item->is_dirty = true;
        queue_back_off(queues, q, item, RETRY, CAUSE_NO_SPACE);
        item = q->ready;
    }
}

void
queue_end_cause(struct queues *queues, struct queue *q, const struct item *item)
{
    if (is_removal(item) || item->size >= q->no_space_bytes)
        q->no_space_bytes = 0;
    if (item->is_probe)
        retry_all_of(queues, q, item->cause);
}
