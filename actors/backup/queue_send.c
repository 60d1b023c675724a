/*
 * The next item to send, and the result of an attempt: the send window, the walk of a tree, and
 * failures.
 */

#include "actors/backup/queue_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

/* ---- sending ---------------------------------------------------------------- */

/*
 * True if a change in flight may turn a parent into a directory, or remove a parent directory.
 * Attempts before the last barrier do not count, because they end before later attempts begin.
 */
static bool
has_busy_ancestor(struct queue *q, const char *path)
{
    struct view above = path_parent(view_of(path));

    while (q->sent && above.length > 1) {
        struct item *item;

        HASH_FIND(hh, q->items, above.at, above.length, item);
        if (item && item->state == SENT && item->kind != MKDIR && item->kind != CHMOD &&
            item->attempt > q->last_barrier)
            return true;
        above = path_parent(above);
    }
    return false;
}

static void
note_sent(struct queues *queues, struct queue *q, struct item *item, bool prunes_tree)
{
    struct sent *sent = memory_new(sizeof *sent);

    sent->attempt = queues->next_attempt++;
    sent->item = item;
    sent->is_probe = q->is_open;
    sent->prunes_tree = prunes_tree;
    HASH_ADD(hh, q->sent, attempt, sizeof sent->attempt, sent);
}

static void
order_item(struct queues *queues, struct queue *q, struct item *item, struct order *order)
{
    /* No change has removed the held files below the directory, so remove the rest file by file. */
    if ((item->kind == REMOVE || item->kind == REMOVE_TREE) &&
        catalog_holds_below(queues->args.catalog, q->id, item->path))
        item->kind = SYNC_PRUNE;
    *order = (struct order){
        .attempt = queues->next_attempt,
        .seq = item->seq,
        .kind = item->kind,
        .path = item->path,
        .to = item->to,
        .mode = item->mode,
        .size = item->size,
        .mtime_ns = item->mtime_ns,
        .is_barrier = item->is_barrier || item->kind == RENAME || item->kind == REMOVE_TREE ||
            item->kind == SYNC_PRUNE || has_busy_ancestor(q, item->path),
        .removes = item->removes,
        .compares = item->compares,
        .sets_aside = item->sets_aside,
        .grows = item->kind == PUT && item->grows,
        .may_extend = item->may_extend,
        .is_awaited = item->links != NULL,
        .body = item->body,
        .attributes = { item->attributes, item->attribute_bytes },
        .was_ns = item->was_ns,
    };
    item->state = SENT;
    item->attempt = order->attempt;
    if (order->is_barrier)
        q->last_barrier = order->attempt;
    note_sent(queues, q, item, false);
}

static void
begin_walk(struct queue *q, struct item *tree)
{
    tree->state = WALKING;
    q->walking = tree;
    q->walk_pruned = tree->after != NULL; /* a suspended walk continues */
    q->walk_after = tree->after ? tree->after : memory_copy("", 0);
    tree->after = NULL;
    q->walk_number++;
    q->walk_asked = q->walk_done = q->walk_failed = q->root_found = false;
}

/* Start a tree. First remove or list the files that the primary does not have, then walk. */
static void
begin_tree(struct queues *queues, struct queue *q, struct item *tree, struct order *order)
{
    begin_walk(q, tree);
    if (!tree->removes)
        catalog_held_delete_below(queues->args.catalog, q->id, tree->path);
    if (!tree->removes && strcmp(tree->path, "/") == 0) {
        q->filling = (struct filling){ .is_counting = true };
        queue_set_filling(queues, q, true);
    }
    *order = (struct order){
        .attempt = queues->next_attempt,
        .seq = tree->seq,
        .kind = SYNC_PRUNE,
        .path = tree->path,
        .is_barrier = true,
        .removes = tree->removes,
    };
    note_sent(queues, q, tree, true);
}

/* Does the RENAME move the result of `ahead`? In a log rotation, a rename only frees a name. */
static bool
builds_on(const struct item *rename, const struct item *ahead)
{
    return ahead->is_detached &&
        (ahead->kind != RENAME || path_overlaps(view_of(ahead->to), view_of(rename->path)));
}

/*
 * A RENAME moves the file that the backup has. So earlier changes of the source must arrive first.
 * Otherwise an old version would appear under a name that it never had.
 */
static bool
must_wait(const struct queue *q, const struct item *rename)
{
    const struct sent *sent, *next;

    if (rename->kind != RENAME)
        return false;
    HASH_ITER(hh, q->sent, sent, next)
    {
        if (sent->item && builds_on(rename, sent->item))
            return true;
    }
    return false;
}

/* Trees are walked one at a time, in queue order. */
static bool
is_blocked(const struct queue *q, const struct item *item)
{
    return (item->kind == SYNC_TREE && q->walking) || must_wait(q, item);
}

/* While the breaker is open, failed items go last, one at a time. */
static void
retry_due(struct queue *q)
{
    uint64_t now = clock_ms(), due = UINT64_MAX;
    struct item *item, *next;

    if (now < q->backoff_due_ms || (q->is_open && q->ready && !is_blocked(q, q->ready)))
        return;
    DL_FOREACH_SAFE(q->backing_off, item, next)
    {
        if (item->due_ms > now) {
            due = item->due_ms < due ? item->due_ms : due;
            continue;
        }
        queue_unlist(q, item);
        item->state = READY;
        queue_list(q, item, false);
        if (q->is_open)
            return;
    }
    q->backoff_due_ms = due;
}

/* True if an attempt in flight must end before the next attempt can start. */
static bool
is_full(const struct queues *queues, const struct queue *q)
{
    return HASH_COUNT(q->sent) >= (q->is_open ? 1 : queues->args.in_flight);
}

/* Take the first item that may be sent now from the queue; or NULL. */
static struct item *
take_next(struct queues *queues, struct queue *q)
{
    for (;;) {
        struct item *item;

        if (!q->is_open)
            queue_pass_over(queues, q);
        item = q->is_open ? queue_probe(q) : q->ready;
        if ((!item && queue_let_go(queues, q)) ||
            (item && item->kind == SYNC_TREE && q->walking && queue_outranks_walk(q, item) &&
                queue_suspend_walk(q)))
            continue;
        if (!item || is_blocked(q, item))
            return NULL;
        queue_unlist(q, item);
        item->is_held = false;
        if (queue_hold_back(queues, q, item))
            continue;
        if (item->kind != SYNC_TREE || !item->after)
            return item;
        begin_walk(q, item);
    }
}

bool
queue_next(struct queues *queues, unsigned backup, struct order *order)
{
    struct queue *q = &queues->of[backup];
    struct item *item;

    if (is_full(queues, q) || (q->is_open && clock_ms() < queue_probe_ms(q)))
        return false;
    queue_load(queues, q);
    queue_probe_causes(queues, q);
    retry_due(q);
    item = take_next(queues, q);
    if (!item)
        return false;
    if (item->kind == SYNC_TREE)
        begin_tree(queues, q, item, order);
    else
        order_item(queues, q, item, order);
    return true;
}

/* ---- results ---------------------------------------------------------------- */

static void
succeed(struct queues *queues, struct queue *q, struct item *item)
{
    q->applied++;
    q->applied_bytes += item->size;
    queue_end_cause(queues, q, item);
    if (item->kind != SYNC_PRUNE) /* the attempt has brought the newest content */
        wait_release(&item->links, queue_index(queues, q));
    if (queue_reads_primary(item)) {
        char *path = queue_current_name(q, item, item->path);

        queue_arrived(q, path, &item->links);
        free(path);
    }
    queue_forget(queues, q, item);
}

static struct sent *
find_sent(const struct queue *q, uint64_t attempt)
{
    struct sent *sent;

    HASH_FIND(hh, q->sent, &attempt, sizeof attempt, sent);
    return sent;
}

/* False if the source has changed in the meantime. */
static bool
is_fault(const struct sent *sent, enum cause cause)
{
    const struct item *item = sent->item;
    const bool needs_another = item && (item->kind == CHMOD || item->kind == RENAME);

    return cause != CAUSE_BUSY && !(needs_another && cause == CAUSE_NOT_FOUND);
}

bool
queue_is_fault(const struct queues *queues, unsigned backup, uint64_t attempt, enum cause cause)
{
    const struct sent *sent = find_sent(&queues->of[backup], attempt);

    return sent && is_fault(sent, cause);
}

/*
 * Replace a failed item with items by state. A removal or rename must not be repeated, because the
 * path may have newer content now. Returns the new item of the path, or NULL.
 */
static struct item *
fail_to_state(struct queues *queues, struct queue *q, struct item *item)
{
    struct wait_link *links = NULL;
    bool is_path = item->kind == SYNC_PATH || (item->kind == RENAME && item->is_file) ||
        item->kind == PUT || item->kind == MKDIR || item->kind == CHMOD;
    const unsigned flags = queue_flags(item);
    unsigned kind = (is_path ? SYNC_PATH : SYNC_TREE) | flags;
    unsigned kind_there = item->covers_tree ? SYNC_TREE | flags : kind; /* target of a RENAME */
    char *path = queue_current_name(q, item, item->path);
    char *from = memory_copy(item->path, strlen(item->path));
    char *to = item->to ? queue_current_name(q, item, item->to) : NULL;
    uint64_t seq = item->seq, size = item->size;
    struct item *pending;

    wait_pass_on(&item->links, &links);
    queue_forget(queues, q, item);
    q->superseded++;
    pending = queue_set_state(queues, q, path, seq, kind, size);
    queue_hold_all(queues, q, pending, links);
    if (pending && !to)
        pending->is_barrier = true;
    if (to) {
        queue_hold_all(queues, q, queue_set_left(queues, q, from, seq, kind, to), links);
        queue_hold_all(queues, q, queue_set_state(queues, q, to, seq, kind_there, 0), links);
    }
    wait_release(&links, queue_index(queues, q));
    free(path);
    free(from);
    free(to);
    return pending;
}

static bool
has_followers(const struct queue *q, const struct item *ahead)
{
    const struct item *item = q->ready;

    while (item && (item->kind != RENAME || !builds_on(item, ahead)))
        item = item->next;
    return item;
}

/* The source of a queued RENAME has not arrived. Replace all queued RENAMEs with items by state. */
static void
give_up_renames(struct queues *queues, struct queue *q)
{
    struct item *item = q->ready;

    while (item) {
        if (item->kind != RENAME) {
            item = item->next;
            continue;
        }
        queue_unlist(q, item);
        fail_to_state(queues, q, item);
        item = q->ready; /* the new items may have removed other items from the queue */
    }
}

static void
fail(struct queues *queues, struct queue *q, struct sent *sent, enum outcome outcome,
    enum cause cause, struct view reason)
{
    struct item *item = sent->item;
    bool blames_backup = (q->is_open || is_fault(sent, cause)) &&
        queue_note_failure(queues, q, sent, outcome, cause, reason);
    bool is_single = item->kind == PUT || item->kind == MKDIR || item->kind == SYNC_PATH ||
        item->kind == SYNC_PRUNE || (item->kind == CHMOD && cause != CAUSE_NOT_FOUND);
    struct item *newest = queue_find(q, item->path);

    if (newest) /* after a failed flush, a copy may look right although the disk lacks the bytes */
        newest->may_extend = false;
    wait_blame(item->links, queue_index(queues, q), cause, reason);
    queue_set_reason(&item->reason, reason);
    item->is_dirty = true;
    if (item->is_detached || !item->is_newest || !is_single) {
        const bool is_moved_on = item->is_detached && has_followers(q, item);
        const bool was_by_state = item->kind == SYNC_PATH;
        struct item *pending = fail_to_state(queues, q, item);

        /* Otherwise two items of one path would alternate forever without a backoff. */
        if (was_by_state && pending && !blames_backup) {
            queue_set_reason(&pending->reason, reason);
            queue_unlist(q, pending);
            queue_back_off(queues, q, pending, outcome, cause);
        }
        if (is_moved_on)
            give_up_renames(queues, q);
    } else {
        queue_drop_body(q, item);
        item->kind = (uint8_t) queue_by_state(item->kind);
        item->is_barrier = item->is_barrier || outcome == REFUSED; /* maybe a parallel change */
        if (blames_backup)
            queue_back_off_until(q, item, q->probe_due_ms);
        else
            queue_back_off(queues, q, item, outcome, cause);
    }
}

static void
tree_pruned(struct queues *queues, struct queue *q, const struct sent *sent, enum outcome outcome,
    enum cause cause, struct view reason)
{
    if (outcome == DONE)
        queue_note_success(q);
    else
        queue_note_failure(queues, q, sent, outcome, cause, reason);
    if (!sent->item)
        return;
    if (outcome == DONE) {
        q->walk_pruned = true;
        queue_finish_walk(queues, q);
        return;
    }
    queue_set_reason(&sent->item->reason, reason);
    sent->item->cause = (uint8_t) cause;
    queue_back_off_tree(q);
    if (queue_blames_path(sent->item, outcome, cause))
        sent->item->tries++;
}

void
queue_overtaken(struct queues *queues, unsigned backup, uint64_t attempt, const char *path)
{
    struct sent *sent = find_sent(&queues->of[backup], attempt);
    const struct item *item = sent ? sent->item : NULL;
    const struct item *other = queue_find(&queues->of[backup], path);

    if (item && (item->kind == PUT || item->kind == SYNC_PATH))
        sent->is_overtaken = true;
    if (item && item->kind == SYNC_PRUNE && !item->removes && other && other->seq < item->seq)
        sent->is_early = true;
}

uint64_t
queue_ended(struct queues *queues, unsigned backup, uint64_t attempt, enum outcome outcome,
    enum cause cause, struct view reason)
{
    struct queue *q = &queues->of[backup];
    struct sent *sent = find_sent(q, attempt);
    uint64_t applied_seq = 0;

    if (!sent)
        return 0; /* the attempt is unknown */
    HASH_DEL(q->sent, sent);
    if (sent->prunes_tree) {
        tree_pruned(queues, q, sent, outcome, cause, reason);
    } else if (outcome == DONE && sent->is_overtaken && sent->item->links) {
        queue_note_success(q);
        fail(queues, q, sent, RETRY, CAUSE_BUSY, view_of("the file was removed before the copy"));
    } else if (outcome == DONE && sent->is_early) {
        queue_note_success(q);
        fail(queues, q, sent, RETRY, CAUSE_BUSY, view_of("a file in it is not removed yet"));
    } else if (outcome == DONE) {
        applied_seq = sent->item->is_exact ? sent->item->seq : 0;
        queue_note_success(q);
        succeed(queues, q, sent->item);
    } else {
        fail(queues, q, sent, outcome, cause, reason);
    }
    free(sent);
    return applied_seq;
}

/* End a comparison that has found a difference. Returns its item; NULL: the attempt goes on. */
static struct item *
end_comparison(struct queue *q, uint64_t attempt)
{
    struct sent *sent = find_sent(q, attempt);
    struct item *item = sent ? sent->item : NULL;

    if (!item || !item->compares || item->is_detached)
        return NULL;
    HASH_DEL(q->sent, sent);
    free(sent);
    queue_note_success(q);
    return item;
}

/* Returns the item of the path, or NULL if the item is in the catalog. */
static struct item *
send_again(struct queues *queues, struct queue *q, struct item *item)
{
    if (!item->is_newest)
        return fail_to_state(queues, q, item); /* the newer item may not bring the content */
    item->is_dirty = true;
    item->state = READY;
    queue_list(q, item, false);
    return item;
}

void
queue_newer(struct queues *queues, unsigned backup, uint64_t attempt)
{
    struct queue *q = &queues->of[backup];
    struct item *item = end_comparison(q, attempt);

    if (!item)
        return;
    item->sets_aside = true;
    send_again(queues, q, item);
}

bool
queue_differs(struct queues *queues, unsigned backup, uint64_t attempt, const char **path,
    uint64_t *size)
{
    struct queue *q = &queues->of[backup];
    struct item *item = end_comparison(q, attempt);

    if (!item)
        return false;
    item->compares = item->is_exact = false;
    q->filling.copied++;
    item = send_again(queues, q, item);
    *path = item ? item->path : NULL;
    *size = item ? item->size : 0;
    return true;
}

/* The time of the next work that no message triggers. */
static uint64_t
due_of(const struct queues *queues, const struct queue *q)
{
    uint64_t due = q->backing_off ? q->backoff_due_ms : UINT64_MAX;

    if (queue_cause_ms(q) < due)
        due = queue_cause_ms(q);
    if (queue_parked_due_ms(queues, q) < due)
        due = queue_parked_due_ms(queues, q);
    if (is_full(queues, q))
        return UINT64_MAX;
    if ((q->is_open && q->ready && !is_blocked(q, q->ready)) ||
        ((q->is_scanning || !q->ready) && queue_may_load(queues, q)))
        due = 0;
    return q->is_open && due < queue_probe_ms(q) ? queue_probe_ms(q) : due;
}

uint64_t
queue_due_ms(const struct queues *queues, unsigned backup)
{
    return due_of(queues, &queues->of[backup]);
}
