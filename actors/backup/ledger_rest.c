/*
 * Paths that back off ("rest") after a failure, until the cause of the failure is gone.
 *
 * A path backs off for a long time if it fails while other paths succeed. An operator may fix
 * permissions or free disk space without notifying knarr. So after growing waits, at most
 * `breaker_max_ms`, the ledger sends one path per cause again: the probe.
 *
 *     failed ──rests──▶ probe of the cause ──done──▶ all paths with this cause are due
 *                              └────────── failed ──▶ rests, after the other paths
 *
 * If no space is left, the probe is the smallest file. When a file does not fit, larger files back
 * off without an attempt. So small files never wait for large files, and a full disk costs few
 * attempts. A removal frees space: then large files are sent again.
 */

#include "actors/backup/ledger_internal.h"

#include "base/clock.h"

static bool
is_removal(const struct mark *mark)
{
    return mark->removes && mark->size == 0;
}

/*
 * A bucket may forbid deletion but still accept new files. And a path that is known to fail gives
 * no new information about the backup.
 */
bool
ledger_blames_path(const struct mark *mark, enum outcome outcome, enum cause cause)
{
    return outcome == REFUSED || cause == CAUSE_NO_SPACE ||
        (mark && mark->is_probe && mark->was_quarantined) ||
        (mark && cause == CAUSE_PERMISSION_DENIED && is_removal(mark));
}

/* A file that a RENAME moves is always sent, because the RENAME waits for the result. */
static bool
has_no_space(const struct backup *b, const struct mark *mark)
{
    return b->no_space_bytes > 0 && mark->size >= b->no_space_bytes && b->detached == 0 &&
        mark->is_newest && !mark->compares && !mark->is_probe &&
        (mark->kind == PUT || mark->kind == LAG_PATH);
}

uint64_t
ledger_cause_ms(const struct backup *b)
{
    return b->resting && !b->is_open && b->cause_due_ms > 0 ? b->cause_due_ms : UINT64_MAX;
}

static void
wake(struct backup *b, struct mark *mark)
{
    ledger_unlist(b, mark);
    mark->state = QUEUED;
    ledger_enqueue(b, mark, false);
}

/*
 * A tree is never a probe, because each probe would compare the whole tree. An old copy that waits
 * for the new copy is no probe either.
 */
void
ledger_probe_causes(struct ledger *ledger, struct backup *b)
{
    struct mark *probes[CAUSES] = { NULL }, *mark;

    if (clock_ms() < ledger_cause_ms(b))
        return;
    DL_FOREACH(b->resting, mark)
    {
        struct mark **probe = &probes[mark->cause];

        if (mark->kind != LAG_TREE && !mark->is_held &&
            (!*probe || (mark->cause == CAUSE_NO_SPACE && mark->size < (*probe)->size)))
            *probe = mark;
    }
    for (unsigned cause = 0; cause < CAUSES; cause++) {
        if (!probes[cause])
            continue;
        probes[cause]->is_probe = true;
        probes[cause]->was_dead = probes[cause]->is_dead;
        probes[cause]->was_quarantined = probes[cause]->is_quarantined;
        wake(b, probes[cause]);
    }
    b->cause_due_ms =
        clock_ms() + ledger_backoff_ms(ledger, ++b->cause_probes, ledger->args.breaker_max_ms);
}

/* `mark` is NULL if the walk of a tree was cancelled. */
static bool
count_probe(const struct mark *mark, uint64_t counts[2])
{
    if (!mark || !mark->is_probe)
        return false;
    counts[false] += mark->was_quarantined;
    counts[true] += mark->was_dead;
    return true;
}

bool
ledger_only_probes(const struct backup *b, uint64_t counts[2])
{
    const struct sent *sent, *next;
    const struct mark *mark = b->queue;

    counts[false] = counts[true] = 0;
    while (mark && count_probe(mark, counts))
        mark = mark->next;
    if (mark)
        return false;
    HASH_ITER(hh, b->sent, sent, next)
    {
        if (!count_probe(sent->mark, counts))
            return false;
    }
    return true;
}

static void
wake_all_of(struct ledger *ledger, struct backup *b, enum cause cause)
{
    struct mark *mark, *next;

    b->cause_probes = 0;
    DL_FOREACH_SAFE(b->resting, mark, next)
    {
        if (mark->cause == cause)
            wake(b, mark);
    }
    ledger_wake_all(ledger, b, ""); /* rows do not record the cause */
}

void
ledger_rest_until(struct backup *b, struct mark *mark, uint64_t due_ms)
{
    mark->state = RESTING;
    mark->due_ms = due_ms;
    mark->is_probe = false;
    ledger_enqueue(b, mark, false);
}

static void
note_cause(struct ledger *ledger, struct backup *b, struct mark *mark, enum cause cause)
{
    const uint64_t size = mark->size > 0 ? mark->size : 1;

    mark->cause = (uint8_t) cause;
    if (cause == CAUSE_NO_SPACE && (b->no_space_bytes == 0 || size < b->no_space_bytes))
        b->no_space_bytes = size;
    if (ledger_cause_ms(b) < UINT64_MAX)
        return;
    if (!mark->is_probe) /* a probe was the only resting mark, so its waits keep growing */
        b->cause_probes = 0;
    b->cause_due_ms =
        clock_ms() + ledger_backoff_ms(ledger, b->cause_probes, ledger->args.breaker_max_ms);
}

void
ledger_rest(struct ledger *ledger, struct backup *b, struct mark *mark, enum outcome outcome,
    enum cause cause)
{
    uint64_t wait = ledger->args.quarantine_ms;

    note_cause(ledger, b, mark, cause);
    mark->tries++;
    if (outcome == REFUSED) {
        mark->is_dead = true;
    } else if (ledger_blames_path(mark, outcome, cause)) {
        mark->is_quarantined = true;
    } else if (mark->tries < ledger->args.retries_per_round) {
        wait = ledger_backoff_ms(ledger, mark->tries - 1u, ledger->args.retry_interval_ms);
    } else {
        mark->tries = 0;
        mark->rounds++;
        mark->is_quarantined = mark->rounds >= ledger->args.quarantine_after;
        wait = mark->is_quarantined ? wait : ledger->args.retry_interval_ms;
    }
    b->dead += mark->is_dead;
    b->quarantined += mark->is_quarantined;
    ledger_rest_until(b, mark, clock_ms() + wait);
}

/* Files at the head of the queue back off without an attempt if they are known not to fit. */
void
ledger_pass_over(struct ledger *ledger, struct backup *b)
{
    const struct view reason = view_of("no space is left for a file of this size");
    struct mark *mark = b->queue;

    while (mark && has_no_space(b, mark)) {
        ledger_unlist(b, mark);
        ledger_drop_body(b, mark);
        ledger_set_reason(&mark->reason, reason);
        wait_blame(mark->links, ledger_index(ledger, b), CAUSE_NO_SPACE, reason);
        mark->kind = LAG_PATH;
        mark->is_dirty = true;
        ledger_rest(ledger, b, mark, RETRY, CAUSE_NO_SPACE);
        mark = b->queue;
    }
}

void
ledger_end_cause(struct ledger *ledger, struct backup *b, const struct mark *mark)
{
    if (is_removal(mark) || mark->size >= b->no_space_bytes)
        b->no_space_bytes = 0;
    if (mark->is_probe)
        wake_all_of(ledger, b, mark->cause);
}
