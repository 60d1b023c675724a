/*
 * The walk of a tree: each path that the primary has in the tree gets its own item.
 */

#include "actors/backup/queue_internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>

enum {
    WALK_RETRY_MS = 1000,
    /* A comparison queues only a few old files at a time, so new changes do not wait long. */
    COMPARED_AT_ONCE = 128,
    WAITING_MAX = 64,
    DOUBLINGS = 5, /* of the retry wait, while the primary cannot read the whole tree */
};

static void
end_walk(struct queue *q)
{
    free(q->walk_after);
    q->walk_after = NULL;
    q->walking = NULL;
}

void
queue_cancel_walk(struct queue *q)
{
    struct item *tree = q->walking;
    struct sent *sent, *next;

    HASH_ITER(hh, q->sent, sent, next)
    {
        if (sent->item == tree)
            sent->item = NULL;
    }
    end_walk(q);
    tree->state = READY;
    queue_list(q, tree, false);
}

bool
queue_outranks_walk(const struct queue *q, const struct item *tree)
{
    return tree->removes || strcmp(q->walking->path, "/") == 0;
}

bool
queue_suspend_walk(struct queue *q)
{
    struct item *tree = q->walking;

    if (tree->removes || q->walk_asked || q->walk_done || !q->walk_pruned || q->filling.is_counting)
        return false;
    tree->after = q->walk_after;
    q->walk_after = NULL;
    end_walk(q);
    tree->state = READY;
    queue_list(q, tree, false);
    return true;
}

/* Every path of the tree has its own item now, except the root of the tree. */
void
queue_finish_walk(struct queues *queues, struct queue *q)
{
    struct item *tree = q->walking;
    uint64_t seq = tree->seq;
    char *path;

    if (!q->walk_done || !q->walk_pruned)
        return;
    if (q->walk_failed) {
        queue_back_off_tree(q);
        tree->tries++;
        return;
    }
    path = memory_copy(tree->path, strlen(tree->path));
    if (strcmp(path, "/") == 0)
        q->filling.seen = q->filling.total; /* some files were removed after the count */
    end_walk(q);
    queue_arrived(q, path, &tree->links);
    queue_forget(queues, q, tree);
    q->applied++;
    if (q->root_found)
        queue_set_state(queues, q, path, seq, SYNC_PATH, q->root_size);
    free(path);
}

uint64_t
queue_walk_number(const struct queues *queues, unsigned backup)
{
    return queues->of[backup].walk_number;
}

static bool
goes_slowly(const struct queue *q)
{
    return q->walking && !q->walking->removes && !q->filling.is_counting;
}

/* If the first item waits for the end of the walk, the queue cannot become shorter. */
static bool
has_time(const struct queue *q)
{
    return !goes_slowly(q) || q->ready_count + HASH_COUNT(q->sent) < WAITING_MAX ||
        (q->ready && q->ready->kind == SYNC_TREE && !queue_outranks_walk(q, q->ready));
}

uint64_t
queue_walk_limit(const struct queues *queues, unsigned backup)
{
    return goes_slowly(&queues->of[backup]) ? COMPARED_AT_ONCE : UINT64_MAX;
}

bool
queue_walk(struct queues *queues, unsigned backup, const char **path, const char **after)
{
    struct queue *q = &queues->of[backup];

    if (!q->walking || q->walk_asked || q->walk_done || !has_time(q))
        return false;
    q->walk_asked = true;
    *path = q->walking->path;
    *after = q->walk_after;
    return true;
}

/*
 * The item of a path brings the newest file, unless the item is a CHMOD. If the tree has a pending
 * recorded change, a comparison is not enough. An item in flight is not enough either, because the
 * attempt may have read the file before the change.
 */
static bool
suffices(const struct item *item, const struct item *tree)
{
    return item && item->kind != CHMOD &&
        (!tree->removes || (item->state != SENT && !item->compares));
}

void
queue_walk_found(struct queues *queues, unsigned backup, const char *path, uint64_t size)
{
    struct queue *q = &queues->of[backup];
    const struct item *item = queue_find(q, path);

    if (!q->walking || strcmp(path, "/") == 0)
        return;
    if (q->filling.is_counting) {
        q->filling.total++;
        q->filling.total_bytes += size;
        return;
    }
    q->filling.seen++;
    if (strcmp(path, q->walking->path) == 0) {
        q->root_found = true;
        q->root_size = size;
        return;
    }
    if (suffices(item, q->walking))
        return;
    queue_set_state(queues, q, path, q->walking->seq,
        SYNC_PATH | (q->walking->removes ? 0 : COMPARES), size);
}

void
queue_walk_paged(struct queues *queues, unsigned backup, bool has_more, struct view next)
{
    struct queue *q = &queues->of[backup];

    if (!q->walking)
        return;
    q->walk_asked = false;
    free(q->walk_after);
    q->walk_after = view_dup(has_more ? next : view_of(""));
    q->walk_done = !has_more && !q->filling.is_counting;
    if (!has_more && q->filling.is_counting) {
        q->filling.is_counting = false;
        LOG(INFO, "backup_compared", "backup=%s files=%" PRIu64 " bytes=%" PRIu64, q->name,
            q->filling.total, q->filling.total_bytes);
    }
    queue_finish_walk(queues, q);
}

static void
back_off(struct queue *q, struct item *tree)
{
    tree->state = BACKING_OFF;
    tree->due_ms =
        clock_ms() + (WALK_RETRY_MS << (tree->tries < DOUBLINGS ? tree->tries : DOUBLINGS));
    queue_list(q, tree, false);
}

/* Retry the tree later, from the beginning. */
void
queue_back_off_tree(struct queue *q)
{
    struct item *tree = q->walking;

    end_walk(q);
    back_off(q, tree);
}

static bool
says_nothing_is_there(enum outcome outcome, enum cause cause)
{
    return outcome == REFUSED && (cause_is_absent(cause) || cause == CAUSE_INVALID_PATH);
}

void
queue_walk_failed(struct queues *queues, unsigned backup, enum outcome outcome, enum cause cause,
    struct view reason)
{
    struct queue *q = &queues->of[backup];

    if (!q->walking)
        return;
    if (says_nothing_is_there(outcome, cause)) { /* the removed tree is gone */
        queue_walk_paged(queues, backup, false, view_of(""));
        return;
    }
    free(q->walking->reason);
    q->walking->reason = view_dup(reason);
    q->walk_done = q->walk_failed = true;
    q->filling.is_counting = false;
    queue_finish_walk(queues, q);
}

/* ---- paths without access ------------------------------------------------------------- */

/*
 * Find a pending tree item at or above the path. With `removes`, the tree has a pending recorded
 * change, and only an item with the same flag is enough.
 */
static struct item *
find_tree(const struct queue *q, const char *path, bool removes)
{
    struct view at = view_of(path);

    for (;;) {
        struct item *item;

        HASH_FIND(hh, q->items, at.at, at.length, item);
        if (item && item->kind == SYNC_TREE && (item->removes || !removes) &&
            (item->state == READY || item->state == BACKING_OFF))
            return item;
        if (at.length <= 1)
            return NULL;
        at = path_parent(at);
    }
}

static void
enqueue_file(struct queues *queues, struct queue *q, const char *path, const struct item *tree)
{
    const struct item *item = queue_find(q, path);

    if (!suffices(item, tree) || (tree->removes && !item->removes))
        queue_set_state(queues, q, path, tree->seq, SYNC_PATH | queue_flags(tree), 0);
}

static void
enqueue_directory(struct queues *queues, struct queue *q, const char *path, const struct item *tree,
    struct view reason)
{
    struct item *item =
        queue_set_state(queues, q, path, tree->seq, SYNC_TREE | queue_flags(tree), 0);

    if (!item)
        return;
    free(item->reason);
    item->reason = view_dup(reason);
    queue_unlist(q, item);
    back_off(q, item);
    item->tries++;
}

/* True if the path is the root of the current walk. The whole walk is then retried. */
static bool
fail_walk_of(struct queue *q, const char *path, struct view reason)
{
    if (strcmp(q->walking->path, path) != 0)
        return false;
    free(q->walking->reason);
    q->walking->reason = view_dup(reason);
    q->walk_failed = true;
    return true;
}

bool
queue_walk_closed(struct queues *queues, unsigned backup, const char *path, struct view reason)
{
    struct queue *q = &queues->of[backup];

    if (!q->walking || fail_walk_of(q, path, reason) || find_tree(q, path, q->walking->removes))
        return false;
    enqueue_directory(queues, q, path, q->walking, reason);
    return true;
}

bool
queue_passed(struct queues *queues, unsigned backup, uint64_t attempt, const char *path,
    bool is_directory, struct view reason)
{
    struct queue *q = &queues->of[backup];
    struct item *tree, *pending;
    struct sent *sent;
    char *now;

    HASH_FIND(hh, q->sent, &attempt, sizeof attempt, sent);
    tree = sent ? sent->item : NULL;
    if (!tree)
        return false;
    if (sent->prunes_tree && (q->walk_failed || fail_walk_of(q, path, reason)))
        return false;       /* the whole tree is retried */
    tree->is_exact = false; /* otherwise recovery would treat the change as applied */
    now = queue_current_name(q, tree, path);
    pending = find_tree(q, now, tree->removes);
    if (pending) /* may be a parent of the awaited path */
        queue_hold_all(queues, q, pending, tree->links);
    else if (is_directory)
        enqueue_directory(queues, q, now, tree, reason);
    else
        enqueue_file(queues, q, now, tree);
    free(now);
    return is_directory && !pending;
}
