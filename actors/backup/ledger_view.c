/*
 * The state of the ledger, for operators and waiters.
 */

#include "actors/backup/ledger_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum { BEHIND_MS = 5000 }; /* with a longer lag, a backup is "behind", not "syncing" */

static bool
is_at_or_below(const char *path, const char *tree)
{
    return *tree == '\0' || strcmp(path, tree) == 0 || path_is_under(view_of(path), view_of(tree));
}

void
ledger_each_mark(struct backup *b, void (*each)(void *context, struct mark *), void *context)
{
    struct mark *lists[] = { b->queue, b->resting };
    struct sent *sent, *next_sent;
    struct mark *mark, *next;

    for (int i = 0; i < 2; i++)
        DL_FOREACH_SAFE(lists[i], mark, next)
        {
            each(context, mark);
        }
    HASH_ITER(hh, b->sent, sent, next_sent)
    {
        if (!sent->prunes_tree)
            each(context, sent->mark);
    }
    if (b->walking)
        each(context, b->walking);
}

uint64_t
ledger_revive(struct ledger *ledger, unsigned backup, const char *path)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *mark, *next;
    uint64_t revived = ledger_wake_all(ledger, b, path);

    DL_FOREACH_SAFE(b->resting, mark, next)
    {
        if (!is_at_or_below(mark->path, path))
            continue;
        ledger_unlist(b, mark);
        mark->state = QUEUED;
        mark->rounds = mark->tries = 0;
        mark->is_dirty = true;
        ledger_enqueue(b, mark, false);
        revived++;
    }
    if (b->is_open) {
        b->openings = 0;
        b->probe_due_ms = clock_ms();
        revived += b->count - HASH_COUNT(b->sent);
    }
    return revived;
}

struct awaiting {
    struct wait *wait;
    unsigned backup;
    uint64_t seq;
    const char *path;
};

static bool
may_stand_for(const struct mark *mark, uint64_t seq)
{
    return (seq <= mark->seq || seq <= mark->dropped_seq) &&
        (seq >= mark->first_seq || !ledger_is_of_path(mark));
}

static void
await_mark(void *context, struct mark *mark)
{
    struct awaiting *a = context;
    bool is_meant = a->seq > 0
        ? may_stand_for(mark, a->seq)
        : is_at_or_below(mark->path, a->path) || (mark->to && is_at_or_below(mark->to, a->path)) ||
            (mark->kind == LAG_TREE && is_at_or_below(a->path, mark->path));

    if (!is_meant)
        return;
    wait_hold(a->wait, a->backup, &mark->links);
    if (mark->reason)
        wait_blame(mark->links, a->backup, mark->cause, view_of(mark->reason));
}

void
ledger_await(struct ledger *ledger, unsigned backup, uint64_t seq, const char *path,
    struct wait *wait)
{
    struct backup *b = &ledger->backups[backup];
    struct awaiting awaiting = { wait, backup, seq, path };

    ledger_each_mark(b, await_mark, &awaiting);
    ledger_await_arrivals(ledger, b, wait);
    if (b->has_rows || b->idle_links || ledger_sleeps(ledger, b, seq, path))
        wait_hold(wait, backup, &b->idle_links);
}

static void
find_oldest(void *context, struct mark *mark)
{
    struct mark **oldest = context;

    if (!*oldest || mark->since_ms < (*oldest)->since_ms)
        *oldest = mark;
}

void
ledger_reached(struct ledger *ledger, unsigned backup, struct view reason)
{
    struct backup *b = &ledger->backups[backup];

    if (b->shut_by && reason.length == 0)
        b->probe_due_ms = clock_ms(); /* failed changes may succeed now */
    free(b->shut_by);
    b->shut_by = reason.length > 0 ? view_dup(reason) : NULL;
}

/* True if a comparison with the whole primary is pending, or its differences are not copied yet. */
static bool
is_filling(struct backup *b, uint64_t pending)
{
    const struct mark *root = ledger_find(b, "/");

    b->filling.is_on = b->filling.is_on && pending > 0;
    return b->filling.is_on || (root && root->kind == LAG_TREE && !root->removes);
}

/* Files that the comparison has counted but not yet compared. */
static uint64_t
unseen(const struct backup *b)
{
    const struct filling *filling = &b->filling;

    return filling->is_on && !filling->is_counting && filling->seen < filling->total
        ? filling->total - filling->seen
        : 0;
}

static const char *
state_name(struct backup *b, uint64_t pending, uint64_t lag_ms, bool only_probes)
{
    if (b->is_open || b->shut_by)
        return "down";
    if (pending == 0)
        return "idle";
    if (only_probes && !b->walking && !b->has_rows)
        return "stalled";
    if (is_filling(b, pending))
        return "filling";
    return lag_ms < BEHIND_MS ? "syncing" : "behind";
}

void
ledger_state(struct ledger *ledger, unsigned backup, struct ledger_state *state)
{
    struct backup *b = &ledger->backups[backup];
    uint64_t now = clock_ms();
    struct mark *oldest = NULL;
    /* Uncounted rows may exist. The backup is not in sync until a scan has checked the rows. */
    uint64_t unknown = ((b->has_rows || b->has_sleepers) && b->spilled == 0) + unseen(b);
    uint64_t probes[2];
    const bool only_probes = ledger_only_probes(b, probes);

    ledger_each_mark(b, find_oldest, &oldest);
    *state = (struct ledger_state){
        .pending = b->count + b->spilled + unknown,
        .pending_bytes = b->bytes + b->spilled_bytes,
        .lag_ms = oldest && now > oldest->since_ms ? now - oldest->since_ms : 0,
        .oldest_path = oldest ? oldest->path : NULL,
        .reason = b->shut_by ? b->shut_by
            : b->reason      ? b->reason
                             : "",
        .quarantined = b->quarantined + b->sleepers[false] + probes[false],
        .dead = b->dead + b->sleepers[true] + probes[true],
        .promised = b->promised + unknown,
        .applied = b->applied,
        .applied_bytes = b->applied_bytes,
        .superseded = b->superseded,
        .failures = b->failures,
        .probe_ms = b->is_open && b->probe_due_ms > now ? b->probe_due_ms - now : 0,
    };
    catalog_held_count(ledger->args.catalog, b->id, &state->held, &state->missing);
    if (oldest && oldest->reason && !*state->reason)
        state->reason = oldest->reason;
    state->state = state_name(b, state->pending, state->lag_ms, only_probes);
    if (is_filling(b, state->pending) && !b->filling.is_counting)
        state->older = b->filling.total;
}

struct picking {
    const char *path, *after;
    struct mark **at;
    size_t count, room;
};

static void
pick(void *context, struct mark *mark)
{
    struct picking *p = context;

    if (!is_at_or_below(mark->path, p->path) || strcmp(mark->path, p->after) <= 0)
        return;
    if (p->count == p->room) {
        p->room = p->room ? 2 * p->room : 64;
        p->at = memory_resize(p->at, p->room * sizeof(struct mark *));
    }
    p->at[p->count++] = mark;
}

/* Sort by path. Among marks of the same path, the newest comes first. */
static int
by_path(const void *a, const void *b)
{
    const struct mark *one = *(struct mark *const *) a, *other = *(struct mark *const *) b;
    const int order = strcmp(one->path, other->path);

    return order ? order : (one->seq < other->seq) - (one->seq > other->seq);
}

static void
target_of(const struct mark *mark, struct target *target)
{
    const bool is_dead = mark->is_dead || (mark->is_probe && mark->was_dead);

    *target = (struct target){
        .path = mark->path,
        .seq = mark->seq,
        .kind = mark->kind,
        .size = mark->size,
        .failures = mark->rounds,
        .is_sent = mark->state == SENT,
        .is_quarantined =
            mark->is_quarantined || is_dead || (mark->is_probe && mark->was_quarantined),
        .is_dead = is_dead,
        .reason = mark->reason ? mark->reason : "",
    };
}

bool
ledger_target(struct ledger *ledger, unsigned backup, const char *path, struct target *target)
{
    struct backup *b = &ledger->backups[backup];
    const struct mark *mark = ledger_find(b, path);
    struct catalog_lag row;

    if (mark) {
        target_of(mark, target);
        return true;
    }
    if ((!b->has_rows && !b->has_sleepers) ||
        !catalog_lag_get(ledger->args.catalog, b->id, path, &row))
        return false;
    *target = (struct target){ .path = path,
        .seq = row.seq,
        .kind = row.kind,
        .size = row.size,
        .failures = row.failures,
        .is_quarantined = row.rest_until_ms > 0,
        .is_dead = row.is_dead,
        .reason = row.reason };
    return true;
}

size_t
ledger_targets(struct ledger *ledger, unsigned backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct target *), void *context)
{
    struct picking p = { .path = path, .after = after };
    size_t told = 0;

    ledger_each_mark(&ledger->backups[backup], pick, &p);
    if (p.count > 0)
        qsort(p.at, p.count, sizeof(struct mark *), by_path);
    for (size_t i = 0; i < p.count && told < limit; i++) {
        struct target target;

        if (i > 0 && strcmp(p.at[i]->path, p.at[i - 1]->path) == 0)
            continue;
        target_of(p.at[i], &target);
        each(context, &target);
        told++;
    }
    free(p.at);
    return told;
}
