/*
 * The state of the queue, for operators and waiters.
 */

#include "actors/backup/queue_internal.h"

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
queue_each_item(struct queue *q, void (*each)(void *context, struct item *), void *context)
{
    struct item *lists[] = { q->ready, q->backing_off };
    struct sent *sent, *next_sent;
    struct item *item, *next;

    for (int i = 0; i < 2; i++)
        DL_FOREACH_SAFE(lists[i], item, next)
        {
            each(context, item);
        }
    HASH_ITER(hh, q->sent, sent, next_sent)
    {
        if (!sent->prunes_tree)
            each(context, sent->item);
    }
    if (q->walking)
        each(context, q->walking);
}

uint64_t
queue_retry(struct queues *queues, unsigned backup, const char *path)
{
    struct queue *q = &queues->of[backup];
    struct item *item, *next;
    uint64_t revived = queue_retry_parked(queues, q, path);

    DL_FOREACH_SAFE(q->backing_off, item, next)
    {
        if (!is_at_or_below(item->path, path))
            continue;
        queue_unlist(q, item);
        item->state = READY;
        item->rounds = item->tries = 0;
        item->is_dirty = true;
        queue_list(q, item, false);
        revived++;
    }
    if (q->is_open) {
        q->openings = 0;
        q->probe_due_ms = clock_ms();
        revived += q->count - HASH_COUNT(q->sent);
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
may_stand_for(const struct item *item, uint64_t seq)
{
    return (seq <= item->seq || seq <= item->dropped_seq) &&
        (seq >= item->first_seq || !queue_is_of_path(item));
}

static void
await_item(void *context, struct item *item)
{
    struct awaiting *a = context;
    bool is_meant = a->seq > 0
        ? may_stand_for(item, a->seq)
        : is_at_or_below(item->path, a->path) || (item->to && is_at_or_below(item->to, a->path)) ||
            (item->kind == SYNC_TREE && is_at_or_below(a->path, item->path));

    if (!is_meant)
        return;
    wait_hold(a->wait, a->backup, &item->links);
    if (item->reason)
        wait_blame(item->links, a->backup, item->cause, view_of(item->reason));
}

void
queue_await(struct queues *queues, unsigned backup, uint64_t seq, const char *path,
    struct wait *wait)
{
    struct queue *q = &queues->of[backup];
    struct awaiting awaiting = { wait, backup, seq, path };

    queue_each_item(q, await_item, &awaiting);
    queue_await_arrivals(queues, q, wait);
    if (q->has_rows || q->idle_links || queue_is_parked(queues, q, seq, path))
        wait_hold(wait, backup, &q->idle_links);
}

static void
find_oldest(void *context, struct item *item)
{
    struct item **oldest = context;

    if (!*oldest || item->since_ms < (*oldest)->since_ms)
        *oldest = item;
}

void
queue_reached(struct queues *queues, unsigned backup, struct view reason)
{
    struct queue *q = &queues->of[backup];

    if (q->shut_by && reason.length == 0)
        q->probe_due_ms = clock_ms(); /* failed changes may succeed now */
    free(q->shut_by);
    q->shut_by = reason.length > 0 ? view_dup(reason) : NULL;
}

/* True if a comparison with the whole primary is pending, or its differences are not copied yet. */
static bool
is_filling(struct queue *q, uint64_t pending)
{
    const struct item *root = queue_find(q, "/");

    q->filling.is_on = q->filling.is_on && pending > 0;
    return q->filling.is_on || (root && root->kind == SYNC_TREE && !root->removes);
}

/* Also true for a place that began anew: its comparison removes files. */
static bool
is_comparing(struct queue *q, uint64_t pending)
{
    const struct item *root = queue_find(q, "/");

    return is_filling(q, pending) || (root && root->kind == SYNC_TREE);
}

/* Files that the comparison has counted but not yet compared. */
static uint64_t
unseen(const struct queue *q)
{
    const struct filling *filling = &q->filling;

    return filling->is_on && !filling->is_counting && filling->seen < filling->total
        ? filling->total - filling->seen
        : 0;
}

static const char *
state_name(struct queue *q, uint64_t pending, uint64_t lag_ms, bool only_probes)
{
    if (q->is_open || q->shut_by)
        return "down";
    if (pending == 0)
        return "idle";
    if (only_probes && !q->walking && !q->has_rows)
        return "stalled";
    if (is_filling(q, pending))
        return "filling";
    return lag_ms < BEHIND_MS ? "syncing" : "behind";
}

bool
queue_is_idle(const struct queues *queues, unsigned backup)
{
    const struct queue *q = &queues->of[backup];

    return !q->is_open && !q->shut_by && !q->has_rows && !q->has_parked &&
        q->count + q->spilled + unseen(q) == 0;
}

void
queue_state(struct queues *queues, unsigned backup, struct queue_state *state)
{
    struct queue *q = &queues->of[backup];
    uint64_t now = clock_ms();
    struct item *oldest = NULL;
    /* Uncounted rows may exist. The backup is not in sync until a scan has checked the rows. */
    uint64_t unknown = ((q->has_rows || q->has_parked) && q->spilled == 0) + unseen(q);
    uint64_t probes[2];
    const bool only_probes = queue_only_probes(q, probes);

    queue_each_item(q, find_oldest, &oldest);
    *state = (struct queue_state){
        .pending = q->count + q->spilled + unknown,
        .pending_bytes = q->bytes + q->spilled_bytes,
        .lag_ms = oldest && now > oldest->since_ms ? now - oldest->since_ms : 0,
        .oldest_path = oldest ? oldest->path : NULL,
        .reason = q->shut_by ? q->shut_by
            : q->reason      ? q->reason
                             : "",
        .quarantined = q->quarantined + q->parked[false] + probes[false],
        .dead = q->dead + q->parked[true] + probes[true],
        .promised = q->promised + unknown,
        .applied = q->applied,
        .applied_bytes = q->applied_bytes,
        .superseded = q->superseded,
        .failures = q->failures,
        .probe_ms = q->is_open && q->probe_due_ms > now ? q->probe_due_ms - now : 0,
    };
    catalog_held_count(queues->args.catalog, q->id, &state->held, &state->missing);
    if (oldest && oldest->reason && !*state->reason)
        state->reason = oldest->reason;
    state->state = state_name(q, state->pending, state->lag_ms, only_probes);
    state->is_comparing = is_comparing(q, state->pending);
    if (is_filling(q, state->pending) && !q->filling.is_counting)
        state->older = q->filling.total;
}

struct picking {
    const char *path, *after;
    struct item **at;
    size_t count, room;
};

static void
pick(void *context, struct item *item)
{
    struct picking *u = context;

    if (!is_at_or_below(item->path, u->path) || strcmp(item->path, u->after) <= 0)
        return;
    if (u->count == u->room) {
        u->room = u->room ? 2 * u->room : 64;
        u->at = memory_resize(u->at, u->room * sizeof(struct item *));
    }
    u->at[u->count++] = item;
}

/* Sort by path. Among items of the same path, the newest comes first. */
static int
by_path(const void *a, const void *q)
{
    const struct item *one = *(struct item *const *) a, *other = *(struct item *const *) q;
    const int order = strcmp(one->path, other->path);

    return order ? order : (one->seq < other->seq) - (one->seq > other->seq);
}

static void
target_of(const struct item *item, struct target *target)
{
    const bool is_dead = item->is_dead || (item->is_probe && item->was_dead);

    *target = (struct target){
        .path = item->path,
        .seq = item->seq,
        .kind = item->kind,
        .size = item->size,
        .failures = item->rounds,
        .compares = item->compares,
        .is_sent = item->state == SENT,
        .is_quarantined =
            item->is_quarantined || is_dead || (item->is_probe && item->was_quarantined),
        .is_dead = is_dead,
        .reason = item->reason ? item->reason : "",
    };
}

bool
queue_target(struct queues *queues, unsigned backup, const char *path, struct target *target)
{
    struct queue *q = &queues->of[backup];
    const struct item *item = queue_find(q, path);
    struct catalog_pending row;

    if (item) {
        target_of(item, target);
        return true;
    }
    if ((!q->has_rows && !q->has_parked) ||
        !catalog_pending_get(queues->args.catalog, q->id, path, &row))
        return false;
    *target = (struct target){ .path = path,
        .seq = row.seq,
        .kind = row.kind,
        .size = row.size,
        .failures = row.failures,
        .compares = row.compares,
        .is_quarantined = row.backoff_until_ms > 0,
        .is_dead = row.is_dead,
        .reason = row.reason };
    return true;
}

size_t
queue_targets(struct queues *queues, unsigned backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct target *), void *context)
{
    struct picking u = { .path = path, .after = after };
    size_t told = 0;

    queue_each_item(&queues->of[backup], pick, &u);
    if (u.count > 0)
        qsort(u.at, u.count, sizeof(struct item *), by_path);
    for (size_t i = 0; i < u.count && told < limit; i++) {
        struct target target;

        if (i > 0 && strcmp(u.at[i]->path, u.at[i - 1]->path) == 0)
            continue;
        target_of(u.at[i], &target);
        each(context, &target);
        told++;
    }
    free(u.at);
    return told;
}
