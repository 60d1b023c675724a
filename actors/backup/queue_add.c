/*
 * The journal enqueues work for a backup: new changes, changes found by recovery, and comparisons.
 */

#include "actors/backup/queue_internal.h"

#include <string.h>

void
queue_hold(struct queues *queues, struct queue *q, struct item *item, struct wait *wait)
{
    if (wait)
        wait_hold(wait, queue_index(queues, q), item ? &item->links : &q->idle_links);
}

void
queue_hold_all(struct queues *queues, struct queue *q, struct item *item,
    const struct wait_link *links)
{
    for (; links; links = links->next)
        queue_hold(queues, q, item, links->wait);
}

static void
add_change(struct queues *queues, struct queue *q, const struct update *u, unsigned kind,
    struct wait *wait)
{
    struct item *old = queue_known(queues, q, u->path);
    bool was_exact = !old || old->state == SENT || old->is_exact;
    bool may_extend = !old || old->state == SENT || (old->kind == PUT && old->may_extend);
    struct item *item = queue_set(queues, q, u, kind);

    if (item) {
        item->is_exact = was_exact;
        item->grows = u->is_append;
        item->may_extend = u->is_append && may_extend;
    }
    queue_hold(queues, q, item, wait);
}

void
queue_add(struct queues *queues, unsigned backup, const struct update *u, struct wait *wait)
{
    struct queue *q = &queues->of[backup];

    if (!queue_takes(u->kind)) /* the backup gets new content at this path */
        catalog_held_delete(queues->args.catalog, q->id, u->path);
    if (u->kind == RENAME)
        queue_rename(queues, q, u, wait);
    else
        add_change(queues, q, u, u->kind, wait);
}

void
queue_add_again(struct queues *queues, unsigned backup, const struct update *u)
{
    struct queue *q = &queues->of[backup];

    if (u->kind == RENAME)
        queue_rename_by_state(queues, q, u, NULL);
    else
        add_change(queues, q, u, queue_by_state(u->kind) | (queue_takes(u->kind) ? REMOVES : 0),
            NULL);
}

void
queue_compare(struct queues *queues, unsigned backup, const struct update *u, struct wait *wait)
{
    struct queue *q = &queues->of[backup];
    /* After a refused removal, the tree and its pending paths remain. The root is never removed. */
    const bool removes = (queue_takes(u->kind) || u->is_applied) && strcmp(u->path, "/") != 0;
    unsigned kind = (u->kind == REMOVE_TREE ? SYNC_TREE : SYNC_PATH) | (removes ? REMOVES : 0);

    /*
     * No client removed files with an empty directory, so the backup's files there stay. After a
     * refusal, the directory may still exist, and the backup may not have it yet.
     */
    if (u->kind == REMOVE_TREE && u->is_directory)
        kind = u->is_applied ? SYNC_PRUNE : SYNC_TREE;
    if (u->kind == RENAME)
        queue_rename_by_state(queues, q, u, wait);
    else
        queue_hold(queues, q, queue_set_state(queues, q, u->path, u->seq, kind, u->size), wait);
}

void
queue_was_applied(struct queues *queues, unsigned backup, const char *path, uint64_t seq)
{
    struct queue *q = &queues->of[backup];
    struct item *item = queue_find(q, path);

    if (!item || item->seq > seq || !item->is_exact ||
        (item->state != READY && item->state != BACKING_OFF) ||
        (item->first_seq < seq && queue_by_state(item->kind) != SYNC_PATH))
        return; /* if a tree changed more than once, an earlier change may have failed */
    queue_unlist(q, item);
    queue_forget(queues, q, item);
    q->applied++;
}

/* Directories that become empty are removed, too, so the item must be a barrier. */
void
queue_prune(struct queues *queues, unsigned backup, const char *path, uint64_t seq)
{
    struct item *item =
        queue_set_state(queues, &queues->of[backup], path, seq, SYNC_PATH | REMOVES, 0);

    if (item)
        item->is_barrier = true;
}

void
queue_compare_file(struct queues *queues, unsigned backup, const char *path, uint64_t seq,
    uint64_t size)
{
    queue_set_state(queues, &queues->of[backup], path, seq, SYNC_PATH | COMPARES, size);
}

void
queue_resync(struct queues *queues, unsigned backup, const char *path, uint64_t seq)
{
    struct queue *q = &queues->of[backup];
    struct item *item = queue_set_state(queues, q, path, seq, SYNC_TREE, 0);

    if (!item || item->state != READY)
        return;
    queue_unlist(q, item); /* the findings must be known before any removal */
    queue_list(q, item, true);
}
