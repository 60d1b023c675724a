/*
 * The walk of a tree: each path that the primary has in the tree gets its own mark.
 */

#include "actors/backup/ledger_internal.h"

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
end_walk(struct backup *b)
{
    free(b->walk_after);
    b->walk_after = NULL;
    b->walking = NULL;
}

void
ledger_cancel_walk(struct backup *b)
{
    struct mark *tree = b->walking;
    struct sent *sent, *next;

    HASH_ITER(hh, b->sent, sent, next)
    {
        if (sent->mark == tree)
            sent->mark = NULL;
    }
    end_walk(b);
    tree->state = QUEUED;
    ledger_enqueue(b, tree, false);
}

bool
ledger_outranks_walk(const struct backup *b, const struct mark *tree)
{
    return tree->removes || strcmp(b->walking->path, "/") == 0;
}

bool
ledger_suspend_walk(struct backup *b)
{
    struct mark *tree = b->walking;

    if (tree->removes || b->walk_asked || b->walk_done || !b->walk_pruned || b->filling.is_counting)
        return false;
    tree->after = b->walk_after;
    b->walk_after = NULL;
    end_walk(b);
    tree->state = QUEUED;
    ledger_enqueue(b, tree, false);
    return true;
}

/* Every path of the tree has its own mark now, except the root of the tree. */
void
ledger_finish_walk(struct ledger *ledger, struct backup *b)
{
    struct mark *tree = b->walking;
    uint64_t seq = tree->seq;
    char *path;

    if (!b->walk_done || !b->walk_pruned)
        return;
    if (b->walk_failed) {
        ledger_rest_tree(b);
        tree->tries++;
        return;
    }
    path = memory_copy(tree->path, strlen(tree->path));
    if (strcmp(path, "/") == 0)
        b->filling.seen = b->filling.total; /* some files were removed after the count */
    end_walk(b);
    ledger_arrived(b, path, &tree->links);
    ledger_forget(ledger, b, tree);
    b->applied++;
    if (b->root_found)
        ledger_mark_state(ledger, b, path, seq, LAG_PATH, b->root_size);
    free(path);
}

uint64_t
ledger_walk_number(const struct ledger *ledger, unsigned backup)
{
    return ledger->backups[backup].walk_number;
}

static bool
goes_slowly(const struct backup *b)
{
    return b->walking && !b->walking->removes && !b->filling.is_counting;
}

/* If the first mark waits for the end of the walk, the queue cannot become shorter. */
static bool
has_time(const struct backup *b)
{
    return !goes_slowly(b) || b->queued + HASH_COUNT(b->sent) < WAITING_MAX ||
        (b->queue && b->queue->kind == LAG_TREE && !ledger_outranks_walk(b, b->queue));
}

uint64_t
ledger_walk_limit(const struct ledger *ledger, unsigned backup)
{
    return goes_slowly(&ledger->backups[backup]) ? COMPARED_AT_ONCE : UINT64_MAX;
}

bool
ledger_walk(struct ledger *ledger, unsigned backup, const char **path, const char **after)
{
    struct backup *b = &ledger->backups[backup];

    if (!b->walking || b->walk_asked || b->walk_done || !has_time(b))
        return false;
    b->walk_asked = true;
    *path = b->walking->path;
    *after = b->walk_after;
    return true;
}

/*
 * The mark of a path brings the newest file, unless the mark is a CHMOD. If the tree has a pending
 * recorded change, a comparison is not enough. A mark in flight is not enough either, because the
 * attempt may have read the file before the change.
 */
static bool
suffices(const struct mark *mark, const struct mark *tree)
{
    return mark && mark->kind != CHMOD &&
        (!tree->removes || (mark->state != SENT && !mark->compares));
}

void
ledger_walk_found(struct ledger *ledger, unsigned backup, const char *path, uint64_t size)
{
    struct backup *b = &ledger->backups[backup];
    const struct mark *mark = ledger_find(b, path);

    if (!b->walking || strcmp(path, "/") == 0)
        return;
    if (b->filling.is_counting) {
        b->filling.total++;
        b->filling.total_bytes += size;
        return;
    }
    b->filling.seen++;
    if (strcmp(path, b->walking->path) == 0) {
        b->root_found = true;
        b->root_size = size;
        return;
    }
    if (suffices(mark, b->walking))
        return;
    ledger_mark_state(ledger, b, path, b->walking->seq,
        LAG_PATH | (b->walking->removes ? 0 : COMPARES), size);
}

void
ledger_walk_paged(struct ledger *ledger, unsigned backup, bool has_more, struct view next)
{
    struct backup *b = &ledger->backups[backup];

    if (!b->walking)
        return;
    b->walk_asked = false;
    free(b->walk_after);
    b->walk_after = view_dup(has_more ? next : view_of(""));
    b->walk_done = !has_more && !b->filling.is_counting;
    if (!has_more && b->filling.is_counting) {
        b->filling.is_counting = false;
        LOG(INFO, "backup_compared", "backup=%s files=%" PRIu64 " bytes=%" PRIu64, b->name,
            b->filling.total, b->filling.total_bytes);
    }
    ledger_finish_walk(ledger, b);
}

static void
rest(struct backup *b, struct mark *tree)
{
    tree->state = RESTING;
    tree->due_ms =
        clock_ms() + (WALK_RETRY_MS << (tree->tries < DOUBLINGS ? tree->tries : DOUBLINGS));
    ledger_enqueue(b, tree, false);
}

/* Retry the tree later, from the beginning. */
void
ledger_rest_tree(struct backup *b)
{
    struct mark *tree = b->walking;

    end_walk(b);
    rest(b, tree);
}

static bool
says_nothing_is_there(enum outcome outcome, enum cause cause)
{
    return outcome == REFUSED &&
        (cause == CAUSE_NOT_FOUND || cause == CAUSE_NOT_A_DIRECTORY || cause == CAUSE_INVALID_PATH);
}

void
ledger_walk_failed(struct ledger *ledger, unsigned backup, enum outcome outcome, enum cause cause,
    struct view reason)
{
    struct backup *b = &ledger->backups[backup];

    if (!b->walking)
        return;
    if (says_nothing_is_there(outcome, cause)) { /* the removed tree is gone */
        ledger_walk_paged(ledger, backup, false, view_of(""));
        return;
    }
    free(b->walking->reason);
    b->walking->reason = view_dup(reason);
    b->walk_done = b->walk_failed = true;
    b->filling.is_counting = false;
    ledger_finish_walk(ledger, b);
}

/* ---- paths without access ------------------------------------------------------------- */

/*
 * Find a pending tree mark at or above the path. With `removes`, the tree has a pending recorded
 * change, and only a mark with the same flag is enough.
 */
static struct mark *
find_tree(const struct backup *b, const char *path, bool removes)
{
    struct view at = view_of(path);

    for (;;) {
        struct mark *mark;

        HASH_FIND(hh, b->marks, at.at, at.length, mark);
        if (mark && mark->kind == LAG_TREE && (mark->removes || !removes) &&
            (mark->state == QUEUED || mark->state == RESTING))
            return mark;
        if (at.length <= 1)
            return NULL;
        at = path_parent(at);
    }
}

static void
owe_file(struct ledger *ledger, struct backup *b, const char *path, const struct mark *tree)
{
    const struct mark *mark = ledger_find(b, path);

    if (!suffices(mark, tree) || (tree->removes && !mark->removes))
        ledger_mark_state(ledger, b, path, tree->seq, LAG_PATH | ledger_flags(tree), 0);
}

static void
owe_directory(struct ledger *ledger, struct backup *b, const char *path, const struct mark *tree,
    struct view reason)
{
    struct mark *mark =
        ledger_mark_state(ledger, b, path, tree->seq, LAG_TREE | ledger_flags(tree), 0);

    if (!mark)
        return;
    free(mark->reason);
    mark->reason = view_dup(reason);
    ledger_unlist(b, mark);
    rest(b, mark);
    mark->tries++;
}

/* True if the path is the root of the current walk. The whole walk is then retried. */
static bool
fail_walk_of(struct backup *b, const char *path, struct view reason)
{
    if (strcmp(b->walking->path, path) != 0)
        return false;
    free(b->walking->reason);
    b->walking->reason = view_dup(reason);
    b->walk_failed = true;
    return true;
}

bool
ledger_walk_closed(struct ledger *ledger, unsigned backup, const char *path, struct view reason)
{
    struct backup *b = &ledger->backups[backup];

    if (!b->walking || fail_walk_of(b, path, reason) || find_tree(b, path, b->walking->removes))
        return false;
    owe_directory(ledger, b, path, b->walking, reason);
    return true;
}

bool
ledger_passed(struct ledger *ledger, unsigned backup, uint64_t attempt, const char *path,
    bool is_directory, struct view reason)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *tree, *owed;
    struct sent *sent;
    char *now;

    HASH_FIND(hh, b->sent, &attempt, sizeof attempt, sent);
    tree = sent ? sent->mark : NULL;
    if (!tree)
        return false;
    if (sent->prunes_tree && (b->walk_failed || fail_walk_of(b, path, reason)))
        return false;       /* the whole tree is retried */
    tree->is_exact = false; /* otherwise recovery would treat the change as applied */
    now = ledger_by_now(b, tree, path);
    owed = find_tree(b, now, tree->removes);
    if (owed) /* may be a parent of the awaited path */
        ledger_hold_all(ledger, b, owed, tree->links);
    else if (is_directory)
        owe_directory(ledger, b, now, tree, reason);
    else
        owe_file(ledger, b, now, tree);
    free(now);
    return is_directory && !owed;
}
