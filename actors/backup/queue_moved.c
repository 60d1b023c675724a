/*
 * A file was renamed, but a backup could not follow: the backup was down, or cannot store the new
 * name. The old copy may then be the only copy on the backup. So the old name is removed only after
 * all pending changes of the new name have arrived:
 *
 *     report ──RENAME──▶ report 10:30      pending: `report 10:30`, and then `report`
 */

#include "actors/backup/queue_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum { ROWS_SEEN = 16 };

static struct item *
item_state(struct queues *queues, struct queue *q, struct update *u, unsigned kind)
{
    struct item *item = queue_known(queues, q, u->path);

    /* An item by state also covers every change of the existing item. */
    if (item && item->seq >= u->seq) {
        if (kind == SYNC_PRUNE && item->kind != SYNC_PRUNE)
            kind = SYNC_TREE; /* a prune alone would not bring the newer change */
        u->seq = item->seq;
        item->seq--;
        item->is_exact = false; /* the lower seq may belong to another path */
    }
    item = queue_set(queues, q, u, kind);
    if (item)
        item->is_exact = false;
    return item;
}

struct item *
queue_set_state(struct queues *queues, struct queue *q, const char *path, uint64_t seq,
    unsigned kind, uint64_t size)
{
    return item_state(queues, q, &(struct update){ .seq = seq, .path = path, .size = size }, kind);
}

struct item *
queue_set_left(struct queues *queues, struct queue *q, const char *path, uint64_t seq,
    unsigned kind, const char *to)
{
    return item_state(queues, q, &(struct update){ .seq = seq, .path = path, .left_for = to },
        kind);
}

struct pending_there {
    struct queue *backup;
    bool has_any;
    char *ready; /* the path of a row that is due, or NULL */
};

static void
note_row(void *context, const struct catalog_pending *row)
{
    struct pending_there *pending = context;

    pending->has_any = true;
    if (!pending->ready && row->backoff_until_ms <= clock_wall_ns() / 1000000 &&
        !queue_find(pending->backup, row->path))
        pending->ready = memory_copy(row->path, strlen(row->path));
}

/*
 * A row may be older than its item; then the item is the newest version. A row without an item is
 * loaded even if memory is full, because all items in memory may be waiting for rows.
 */
static bool
has_rows_in(struct queues *queues, struct queue *q, const char *path)
{
    struct pending_there pending = { .backup = q };

    if (q->has_rows || q->has_parked)
        catalog_pending_by_path(queues->args.catalog, q->id, path, "", ROWS_SEEN, note_row,
            &pending);
    if (pending.ready)
        queue_recall(queues, q, pending.ready);
    free(pending.ready);
    return pending.has_any;
}

/* The end of the delay, in clock_ms(). 0: the item need not wait. */
static uint64_t
held_until_ms(struct queues *queues, struct queue *q, const struct item *left)
{
    const bool is_tree = queue_by_state(left->kind) != SYNC_PATH;
    uint64_t due_ms = clock_ms() + queues->args.backoff_base_ms;
    struct item *item, *next;

    if (!left->moved_to || q->is_cache)
        return 0;
    item = queue_find(q, left->moved_to);
    if (item && item != left)
        return item->state == BACKING_OFF && item->due_ms > due_ms ? item->due_ms : due_ms;
    if (has_rows_in(queues, q, left->moved_to))
        return due_ms;
    if (!is_tree)
        return 0;
    HASH_ITER(hh, q->items, item, next)
    {
        if (item != left && path_is_under(view_of(item->path), view_of(left->moved_to)))
            return due_ms;
    }
    return 0;
}

void
queue_is_cache(struct queues *queues, unsigned backup)
{
    queues->of[backup].is_cache = true;
}

bool
queue_hold_back(struct queues *queues, struct queue *q, struct item *item)
{
    const uint64_t until_ms = held_until_ms(queues, q, item);
    const struct item *there;

    if (until_ms == 0)
        return false;
    item->state = BACKING_OFF;
    item->due_ms = until_ms;
    item->is_held = true;
    q->has_held = true;
    there = queue_find(q, item->moved_to); /* dead or quarantined like the new name */
    item->is_dead = there && there->is_dead;
    item->is_quarantined = there && there->is_quarantined;
    q->dead += item->is_dead;
    q->quarantined += !item->is_dead && item->is_quarantined;
    queue_list(q, item, false);
    return true;
}

static void
let_go(struct queue *q, struct item *item)
{
    queue_unlist(q, item);
    item->is_held = false;
    item->state = READY;
    queue_list(q, item, false);
}

/* Saved renames can wait for each other. If only waiting items remain, the first item goes. */
bool
queue_let_go(struct queues *queues, struct queue *q)
{
    uint64_t waiting = 0;
    struct item *item, *next;

    if (!q->has_held)
        return false;
    DL_FOREACH_SAFE(q->backing_off, item, next)
    {
        if (item->is_held && held_until_ms(queues, q, item) == 0) {
            let_go(q, item);
            return true;
        }
        waiting += item->is_held;
    }
    q->has_held = waiting > 0;
    if (waiting == 0 || waiting < q->count + q->spilled || q->has_parked)
        return false;
    item = q->backing_off;
    free(item->moved_to);
    item->moved_to = NULL;
    let_go(q, item);
    return true;
}
