/*
 * The circuit breaker: is a failure the fault of the backup or of the path?
 *
 * After a few failures in a row, of any paths, the breaker opens. The ledger then sends only one
 * probe after each wait, and blames no path. But failed paths go after all other paths. Otherwise a
 * file that the backup cannot take (no space, no permission) would be the probe every time.
 *
 * The probe is the smallest file, because it costs least. While only one path has failed, another
 * path can be the probe without a wait.
 *
 * Some failures do not count, because the backup does answer. See ledger_rest.c.
 */

#include "actors/backup/ledger_internal.h"

#include "base/clock.h"

enum {
    BREAKER_FAILURES = 3, /* in a row, without a success in between */
    BACKOFF_DOUBLINGS = 20,
    JITTER_MS = 50,
};

/* xorshift64 is good enough for jitter, and a seed makes a run repeatable. */
static uint64_t
random_below(struct ledger *ledger, uint64_t bound)
{
    ledger->random ^= ledger->random << 13;
    ledger->random ^= ledger->random >> 7;
    ledger->random ^= ledger->random << 17;
    return bound ? ledger->random % bound : 0;
}

uint64_t
ledger_backoff_ms(struct ledger *ledger, unsigned doublings, uint64_t most)
{
    uint64_t wait = ledger->args.backoff_base_ms
        << (doublings < BACKOFF_DOUBLINGS ? doublings : BACKOFF_DOUBLINGS);

    return (wait < most ? wait : most) + random_below(ledger, JITTER_MS);
}

void
ledger_set_reason(char **place, struct view reason)
{
    free(*place);
    *place = view_dup(reason);
}

void
ledger_note_success(struct backup *b)
{
    b->in_a_row = 0;
    b->openings = 0;
    b->is_open = false;
    b->successes++;
    b->suspects = 0;
    free(b->reason);
    b->reason = NULL;
}

static bool
is_suspect(const struct backup *b, const struct mark *mark)
{
    return mark->suspect_in == b->successes + 1;
}

/* A cancelled walk has no mark, and counts as a new suspect each time. */
static void
suspect(struct backup *b, struct mark *mark)
{
    b->suspects += !mark || !is_suspect(b, mark);
    if (mark)
        mark->suspect_in = b->successes + 1;
}

bool
ledger_note_failure(struct ledger *ledger, struct backup *b, const struct sent *sent,
    enum outcome outcome, enum cause cause, struct view reason)
{
    b->failures++;
    ledger_set_reason(&b->reason, reason);
    if (ledger_blames_path(sent->mark, outcome, cause)) {
        b->is_open = b->is_open && !sent->is_probe;
        return false;
    }
    b->in_a_row++;
    suspect(b, sent->mark);
    if (b->is_open && !sent->is_probe)
        return true;
    if (!b->is_open && b->in_a_row < BREAKER_FAILURES)
        return false;
    b->is_open = true;
    b->probe_due_ms =
        clock_ms() + ledger_backoff_ms(ledger, b->openings++, ledger->args.breaker_max_ms);
    return true;
}

uint64_t
ledger_probe_ms(const struct backup *b)
{
    return b->suspects == 1 && b->queue && !is_suspect(b, b->queue) ? 0 : b->probe_due_ms;
}

static bool
is_file(const struct mark *mark)
{
    return mark->kind == PUT || mark->kind == LAG_PATH;
}

/* A pending RENAME needs strict order. Otherwise a later file may go first, as after a backoff. */
struct mark *
ledger_probe(struct backup *b)
{
    struct mark *probe = b->queue, *mark;

    if (!probe || !is_file(probe) || b->detached > 0)
        return probe;
    DL_FOREACH(b->queue, mark)
    {
        if (is_file(mark) && mark->size < probe->size)
            probe = mark;
    }
    return probe;
}

const char *
ledger_down_by(const struct ledger *ledger, unsigned backup)
{
    const struct backup *b = &ledger->backups[backup];

    if (b->shut_by)
        return b->shut_by;
    return b->is_open ? b->reason ? b->reason : "" : NULL;
}
