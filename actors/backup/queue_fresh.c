/*
 * Can a path be stale on a backup? Yes, if any pending item could change the path, including an
 * item of a parent directory.
 *
 *     newest item of a path     looked up by the path and by each parent directory
 *     older items of a path     in flight, with a newer item after them; searched among
 *                               the sent items, to find the age of the oldest change
 *     RENAME items and          checked with the renames since the oldest such item;
 *     detached items            every source and target of these renames is in doubt
 *     rows in the catalog       looked up like the newest item, but only if rows exist
 *
 * A wrong "stale" only sends a read to the primary. A wrong "fresh" returns outdated content. So
 * every item of a parent counts, even if the item would not change the path.
 */

#include "actors/backup/queue_internal.h"

#include <string.h>

enum { RENAMES_MAX = 1024 }; /* search limit; with more renames, every path is in doubt */

static void
add_staleness(struct staleness *stale, uint64_t since_ms, uint64_t seq)
{
    stale->since_ms = since_ms < stale->since_ms ? since_ms : stale->since_ms;
    stale->seq = seq < stale->seq ? seq : stale->seq;
}

static bool
is_at_or_below(const char *path, const char *tree)
{
    return strcmp(path, tree) == 0 || path_is_under(view_of(path), view_of(tree));
}

static bool
was_moved(const struct queue *q, const char *path)
{
    if (q->rename_count > RENAMES_MAX)
        return true;
    for (size_t i = 0; i < q->rename_count; i++)
        if (is_at_or_below(path, q->renames[i].from) || is_at_or_below(path, q->renames[i].to))
            return true;
    return false;
}

bool
queue_is_of_path(const struct item *item)
{
    bool is_tree = item->kind == REMOVE_TREE || item->kind == SYNC_PRUNE || item->kind == SYNC_TREE;

    return item->is_exact && !is_tree;
}

/* The age is known only for an item that has not taken over from other items. */
static void
add_item(struct staleness *stale, const struct item *item)
{
    if (queue_is_of_path(item))
        add_staleness(stale, item->since_ms, item->first_seq);
    else
        add_staleness(stale, 0, 0);
}

static void
look_in_memory(const struct queue *q, const char *path, struct staleness *stale)
{
    struct view at = view_of(path);

    for (;;) {
        const struct item *item;

        HASH_FIND(hh, q->items, at.at, at.length, item);
        if (item)
            add_item(stale, item);
        if (at.length <= 1)
            return;
        at = path_parent(at);
    }
}

static void
look_at_sent(const struct queue *q, const char *path, struct staleness *stale)
{
    for (const struct sent *sent = q->sent; sent; sent = sent->hh.next) {
        const struct item *item = sent->item;

        if (item && !item->is_newest && is_at_or_below(path, item->path))
            add_item(stale, item);
    }
}

/* This run does not know the age of a row, so the age counts as infinite. */
static void
look_in_catalog(const struct queues *queues, const struct queue *q, const char *path,
    struct staleness *stale)
{
    char above[PATH_BYTES_MAX + 1];
    struct view at = view_of(path);

    snprintf(above, sizeof above, "%s", path);
    for (;;) {
        struct catalog_pending row;

        if (catalog_pending_get(queues->args.catalog, q->id, above, &row))
            add_staleness(stale, 0, 0);
        if (at.length <= 1)
            return;
        at = path_parent(at);
        above[at.length] = '\0';
    }
}

bool
queue_is_pending(struct queues *queues, unsigned backup, const char *path, struct staleness *stale)
{
    const struct queue *q = &queues->of[backup];

    *stale = (struct staleness){ UINT64_MAX, UINT64_MAX };
    if (q->count > 0)
        look_in_memory(q, path, stale);
    if (stale->since_ms != UINT64_MAX)
        look_at_sent(q, path, stale);
    if (q->detached > 0 && was_moved(q, path))
        add_staleness(stale, 0, 0);
    if (q->has_rows || q->has_parked)
        look_in_catalog(queues, q, path, stale);
    if (catalog_is_held(queues->args.catalog, q->id, path)) /* the primary has no such file */
        add_staleness(stale, 0, 0);
    return stale->since_ms != UINT64_MAX;
}

bool
queue_is_down(const struct queues *queues, unsigned backup)
{
    return queues->of[backup].is_open;
}

/*
 * An item or row at the path always affects the path. A parent's does only if it removes a tree, or
 * has replaced such an item that is still in flight.
 */
static bool
covers(unsigned kind, bool removes, bool is_above)
{
    return !is_above || (removes && queue_by_state(kind) != SYNC_PATH);
}

bool
queue_will_change(struct queues *queues, unsigned backup, uint64_t attempt, const char *path)
{
    struct queue *q = &queues->of[backup];
    char above[PATH_BYTES_MAX + 1];
    struct view at = view_of(path);
    bool is_above = false;

    if (q->detached > 0 && was_moved(q, path))
        return true;
    for (snprintf(above, sizeof above, "%s", path);; is_above = true) {
        const struct item *item = queue_find(q, above);
        struct catalog_pending row;

        if (item && (item->state != SENT || item->attempt != attempt) &&
            covers(item->covers_tree ? SYNC_TREE : item->kind, item->removes, is_above))
            return true;
        if (!item && (q->has_rows || q->has_parked) &&
            catalog_pending_get(queues->args.catalog, q->id, above, &row) &&
            covers(row.kind, row.removes, is_above))
            return true;
        if (at.length <= 1)
            return false;
        at = path_parent(at);
        above[at.length] = '\0';
    }
}
