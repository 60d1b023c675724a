/*
 * The next mark to send, and the result of an attempt: the send window, the walk of a tree, and
 * failures.
 */

#include "actors/backup/ledger_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

/* ---- sending ---------------------------------------------------------------- */

/*
 * True if a change in flight may turn a parent into a directory, or remove a parent directory.
 * Attempts before the last barrier do not count, because they end before later attempts begin.
 */
static bool
has_busy_ancestor(struct backup *b, const char *path)
{
    struct view above = path_parent(view_of(path));

    while (b->sent && above.length > 1) {
        struct mark *mark;

        HASH_FIND(hh, b->marks, above.at, above.length, mark);
        if (mark && mark->state == SENT && mark->kind != MKDIR && mark->kind != CHMOD &&
            mark->attempt > b->last_barrier)
            return true;
        above = path_parent(above);
    }
    return false;
}

static void
note_sent(struct ledger *ledger, struct backup *b, struct mark *mark, bool prunes_tree)
{
    struct sent *sent = memory_new(sizeof *sent);

    sent->attempt = ledger->next_attempt++;
    sent->mark = mark;
    sent->is_probe = b->is_open;
    sent->prunes_tree = prunes_tree;
    HASH_ADD(hh, b->sent, attempt, sizeof sent->attempt, sent);
}

static void
order_mark(struct ledger *ledger, struct backup *b, struct mark *mark, struct order *order)
{
    /* No change has removed the held files below the directory, so remove the rest file by file. */
    if ((mark->kind == REMOVE || mark->kind == REMOVE_TREE) &&
        catalog_holds_below(ledger->args.catalog, b->id, mark->path))
        mark->kind = LAG_PRUNE;
    *order = (struct order){
        .attempt = ledger->next_attempt,
        .seq = mark->seq,
        .kind = mark->kind,
        .path = mark->path,
        .to = mark->to,
        .mode = mark->mode,
        .size = mark->size,
        .mtime_ns = mark->mtime_ns,
        .is_barrier = mark->is_barrier || mark->kind == RENAME || mark->kind == REMOVE_TREE ||
            mark->kind == LAG_PRUNE || has_busy_ancestor(b, mark->path),
        .removes = mark->removes,
        .compares = mark->compares,
        .sets_aside = mark->sets_aside,
        .grows = mark->kind == PUT && mark->grows,
        .may_extend = mark->may_extend,
        .is_awaited = mark->links != NULL,
        .body = mark->body,
        .attributes = { mark->attributes, mark->attribute_bytes },
        .was_ns = mark->was_ns,
    };
    mark->state = SENT;
    mark->attempt = order->attempt;
    if (order->is_barrier)
        b->last_barrier = order->attempt;
    note_sent(ledger, b, mark, false);
}

static void
begin_walk(struct backup *b, struct mark *tree)
{
    tree->state = WALKING;
    b->walking = tree;
    b->walk_pruned = tree->after != NULL; /* a suspended walk continues */
    b->walk_after = tree->after ? tree->after : memory_copy("", 0);
    tree->after = NULL;
    b->walk_number++;
    b->walk_asked = b->walk_done = b->walk_failed = b->root_found = false;
}

/* Start a tree. First remove or list the files that the primary does not have, then walk. */
static void
begin_tree(struct ledger *ledger, struct backup *b, struct mark *tree, struct order *order)
{
    begin_walk(b, tree);
    if (!tree->removes)
        catalog_held_delete_below(ledger->args.catalog, b->id, tree->path);
    if (!tree->removes && strcmp(tree->path, "/") == 0)
        b->filling = (struct filling){ .is_on = true, .is_counting = true };
    *order = (struct order){
        .attempt = ledger->next_attempt,
        .seq = tree->seq,
        .kind = LAG_PRUNE,
        .path = tree->path,
        .is_barrier = true,
        .removes = tree->removes,
    };
    note_sent(ledger, b, tree, true);
}

/* Does the RENAME move the result of `ahead`? In a log rotation, a rename only frees a name. */
static bool
builds_on(const struct mark *rename, const struct mark *ahead)
{
    return ahead->is_detached &&
        (ahead->kind != RENAME || path_overlaps(view_of(ahead->to), view_of(rename->path)));
}

/*
 * A RENAME moves the file that the backup has. So earlier changes of the source must arrive first.
 * Otherwise an old version would appear under a name that it never had.
 */
static bool
must_wait(const struct backup *b, const struct mark *rename)
{
    const struct sent *sent, *next;

    if (rename->kind != RENAME)
        return false;
    HASH_ITER(hh, b->sent, sent, next)
    {
        if (sent->mark && builds_on(rename, sent->mark))
            return true;
    }
    return false;
}

/* Trees are walked one at a time, in queue order. */
static bool
is_blocked(const struct backup *b, const struct mark *mark)
{
    return (mark->kind == LAG_TREE && b->walking) || must_wait(b, mark);
}

/* While the breaker is open, failed marks go last, one at a time. */
static void
wake_rested(struct backup *b)
{
    uint64_t now = clock_ms(), due = UINT64_MAX;
    struct mark *mark, *next;

    if (now < b->rest_due_ms || (b->is_open && b->queue && !is_blocked(b, b->queue)))
        return;
    DL_FOREACH_SAFE(b->resting, mark, next)
    {
        if (mark->due_ms > now) {
            due = mark->due_ms < due ? mark->due_ms : due;
            continue;
        }
        ledger_unlist(b, mark);
        mark->state = QUEUED;
        ledger_enqueue(b, mark, false);
        if (b->is_open)
            return;
    }
    b->rest_due_ms = due;
}

/* True if an attempt in flight must end before the next attempt can start. */
static bool
is_full(const struct ledger *ledger, const struct backup *b)
{
    return HASH_COUNT(b->sent) >= (b->is_open ? 1 : ledger->args.in_flight);
}

/* Take the first mark that may be sent now from the queue; or NULL. */
static struct mark *
take_next(struct ledger *ledger, struct backup *b)
{
    for (;;) {
        struct mark *mark;

        if (!b->is_open)
            ledger_pass_over(ledger, b);
        mark = b->is_open ? ledger_probe(b) : b->queue;
        if ((!mark && ledger_let_go(ledger, b)) ||
            (mark && mark->kind == LAG_TREE && b->walking && ledger_outranks_walk(b, mark) &&
                ledger_suspend_walk(b)))
            continue;
        if (!mark || is_blocked(b, mark))
            return NULL;
        ledger_unlist(b, mark);
        mark->is_held = false;
        if (ledger_hold_back(ledger, b, mark))
            continue;
        if (mark->kind != LAG_TREE || !mark->after)
            return mark;
        begin_walk(b, mark);
    }
}

bool
ledger_next(struct ledger *ledger, unsigned backup, struct order *order)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *mark;

    if (is_full(ledger, b) || (b->is_open && clock_ms() < ledger_probe_ms(b)))
        return false;
    ledger_load(ledger, b);
    ledger_probe_causes(ledger, b);
    wake_rested(b);
    mark = take_next(ledger, b);
    if (!mark)
        return false;
    if (mark->kind == LAG_TREE)
        begin_tree(ledger, b, mark, order);
    else
        order_mark(ledger, b, mark, order);
    return true;
}

/* ---- results ---------------------------------------------------------------- */

static void
succeed(struct ledger *ledger, struct backup *b, struct mark *mark)
{
    b->applied++;
    b->applied_bytes += mark->size;
    ledger_end_cause(ledger, b, mark);
    if (mark->kind != LAG_PRUNE) /* the attempt has brought the newest content */
        wait_release(&mark->links, ledger_index(ledger, b));
    if (ledger_reads_primary(mark)) {
        char *path = ledger_by_now(b, mark, mark->path);

        ledger_arrived(b, path, &mark->links);
        free(path);
    }
    ledger_forget(ledger, b, mark);
}

static struct sent *
find_sent(const struct backup *b, uint64_t attempt)
{
    struct sent *sent;

    HASH_FIND(hh, b->sent, &attempt, sizeof attempt, sent);
    return sent;
}

/* False if the source has changed in the meantime. */
static bool
is_fault(const struct sent *sent, enum cause cause)
{
    const struct mark *mark = sent->mark;
    const bool needs_another = mark && (mark->kind == CHMOD || mark->kind == RENAME);

    return cause != CAUSE_BUSY && !(needs_another && cause == CAUSE_NOT_FOUND);
}

bool
ledger_is_fault(const struct ledger *ledger, unsigned backup, uint64_t attempt, enum cause cause)
{
    const struct sent *sent = find_sent(&ledger->backups[backup], attempt);

    return sent && is_fault(sent, cause);
}

/*
 * Replace a failed mark with marks by state. A removal or rename must not be repeated, because the
 * path may have newer content now. Returns the new mark of the path, or NULL.
 */
static struct mark *
fail_to_state(struct ledger *ledger, struct backup *b, struct mark *mark)
{
    struct wait_link *links = NULL;
    bool is_path = mark->kind == LAG_PATH || (mark->kind == RENAME && mark->is_file) ||
        mark->kind == PUT || mark->kind == MKDIR || mark->kind == CHMOD;
    const unsigned flags = ledger_flags(mark);
    unsigned kind = (is_path ? LAG_PATH : LAG_TREE) | flags;
    unsigned kind_there = mark->covers_tree ? LAG_TREE | flags : kind; /* target of a RENAME */
    char *path = ledger_by_now(b, mark, mark->path);
    char *from = memory_copy(mark->path, strlen(mark->path));
    char *to = mark->to ? ledger_by_now(b, mark, mark->to) : NULL;
    uint64_t seq = mark->seq, size = mark->size;
    struct mark *owed;

    wait_pass_on(&mark->links, &links);
    ledger_forget(ledger, b, mark);
    b->superseded++;
    owed = ledger_mark_state(ledger, b, path, seq, kind, size);
    ledger_hold_all(ledger, b, owed, links);
    if (owed && !to)
        owed->is_barrier = true;
    if (to) {
        ledger_hold_all(ledger, b, ledger_mark_left(ledger, b, from, seq, kind, to), links);
        ledger_hold_all(ledger, b, ledger_mark_state(ledger, b, to, seq, kind_there, 0), links);
    }
    wait_release(&links, ledger_index(ledger, b));
    free(path);
    free(from);
    free(to);
    return owed;
}

static bool
has_followers(const struct backup *b, const struct mark *ahead)
{
    const struct mark *mark = b->queue;

    while (mark && (mark->kind != RENAME || !builds_on(mark, ahead)))
        mark = mark->next;
    return mark;
}

/* The source of a queued RENAME has not arrived. Replace all queued RENAMEs with marks by state. */
static void
give_up_renames(struct ledger *ledger, struct backup *b)
{
    struct mark *mark = b->queue;

    while (mark) {
        if (mark->kind != RENAME) {
            mark = mark->next;
            continue;
        }
        ledger_unlist(b, mark);
        fail_to_state(ledger, b, mark);
        mark = b->queue; /* the new marks may have removed other marks from the queue */
    }
}

static void
fail(struct ledger *ledger, struct backup *b, struct sent *sent, enum outcome outcome,
    enum cause cause, struct view reason)
{
    struct mark *mark = sent->mark;
    bool blames_backup = (b->is_open || is_fault(sent, cause)) &&
        ledger_note_failure(ledger, b, sent, outcome, cause, reason);
    bool is_single = mark->kind == PUT || mark->kind == MKDIR || mark->kind == LAG_PATH ||
        mark->kind == LAG_PRUNE || (mark->kind == CHMOD && cause != CAUSE_NOT_FOUND);
    struct mark *newest = ledger_find(b, mark->path);

    if (newest) /* after a failed flush, a copy may look right although the disk lacks the bytes */
        newest->may_extend = false;
    wait_blame(mark->links, ledger_index(ledger, b), cause, reason);
    ledger_set_reason(&mark->reason, reason);
    mark->is_dirty = true;
    if (mark->is_detached || !mark->is_newest || !is_single) {
        const bool is_moved_on = mark->is_detached && has_followers(b, mark);
        const bool was_by_state = mark->kind == LAG_PATH;
        struct mark *owed = fail_to_state(ledger, b, mark);

        /* Otherwise two marks of one path would alternate forever without a backoff. */
        if (was_by_state && owed && !blames_backup) {
            ledger_set_reason(&owed->reason, reason);
            ledger_unlist(b, owed);
            ledger_rest(ledger, b, owed, outcome, cause);
        }
        if (is_moved_on)
            give_up_renames(ledger, b);
    } else {
        ledger_drop_body(b, mark);
        mark->kind = (uint8_t) ledger_by_state(mark->kind);
        mark->is_barrier = mark->is_barrier || outcome == REFUSED; /* maybe a parallel change */
        if (blames_backup)
            ledger_rest_until(b, mark, b->probe_due_ms);
        else
            ledger_rest(ledger, b, mark, outcome, cause);
    }
}

static void
tree_pruned(struct ledger *ledger, struct backup *b, const struct sent *sent, enum outcome outcome,
    enum cause cause, struct view reason)
{
    if (outcome == DONE)
        ledger_note_success(b);
    else
        ledger_note_failure(ledger, b, sent, outcome, cause, reason);
    if (!sent->mark)
        return;
    if (outcome == DONE) {
        b->walk_pruned = true;
        ledger_finish_walk(ledger, b);
        return;
    }
    ledger_set_reason(&sent->mark->reason, reason);
    sent->mark->cause = (uint8_t) cause;
    ledger_rest_tree(b);
    if (ledger_blames_path(sent->mark, outcome, cause))
        sent->mark->tries++;
}

void
ledger_overtaken(struct ledger *ledger, unsigned backup, uint64_t attempt, const char *path)
{
    struct sent *sent = find_sent(&ledger->backups[backup], attempt);
    const struct mark *mark = sent ? sent->mark : NULL;
    const struct mark *other = ledger_find(&ledger->backups[backup], path);

    if (mark && (mark->kind == PUT || mark->kind == LAG_PATH))
        sent->is_overtaken = true;
    if (mark && mark->kind == LAG_PRUNE && !mark->removes && other && other->seq < mark->seq)
        sent->is_early = true;
}

uint64_t
ledger_ended(struct ledger *ledger, unsigned backup, uint64_t attempt, enum outcome outcome,
    enum cause cause, struct view reason)
{
    struct backup *b = &ledger->backups[backup];
    struct sent *sent = find_sent(b, attempt);
    uint64_t applied_seq = 0;

    if (!sent)
        return 0; /* the attempt is unknown */
    HASH_DEL(b->sent, sent);
    if (sent->prunes_tree) {
        tree_pruned(ledger, b, sent, outcome, cause, reason);
    } else if (outcome == DONE && sent->is_overtaken && sent->mark->links) {
        ledger_note_success(b);
        fail(ledger, b, sent, RETRY, CAUSE_BUSY, view_of("the file was removed before the copy"));
    } else if (outcome == DONE && sent->is_early) {
        ledger_note_success(b);
        fail(ledger, b, sent, RETRY, CAUSE_BUSY, view_of("a file in it is not removed yet"));
    } else if (outcome == DONE) {
        applied_seq = sent->mark->is_exact ? sent->mark->seq : 0;
        ledger_note_success(b);
        succeed(ledger, b, sent->mark);
    } else {
        fail(ledger, b, sent, outcome, cause, reason);
    }
    free(sent);
    return applied_seq;
}

/* End a comparison that has found a difference. Returns its mark; NULL: the attempt goes on. */
static struct mark *
end_comparison(struct backup *b, uint64_t attempt)
{
    struct sent *sent = find_sent(b, attempt);
    struct mark *mark = sent ? sent->mark : NULL;

    if (!mark || !mark->compares || mark->is_detached)
        return NULL;
    HASH_DEL(b->sent, sent);
    free(sent);
    ledger_note_success(b);
    return mark;
}

/* Returns the mark of the path, or NULL if the mark is in the catalog. */
static struct mark *
send_again(struct ledger *ledger, struct backup *b, struct mark *mark)
{
    if (!mark->is_newest)
        return fail_to_state(ledger, b, mark); /* the newer mark may not bring the content */
    mark->is_dirty = true;
    mark->state = QUEUED;
    ledger_enqueue(b, mark, false);
    return mark;
}

void
ledger_newer(struct ledger *ledger, unsigned backup, uint64_t attempt)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *mark = end_comparison(b, attempt);

    if (!mark)
        return;
    mark->sets_aside = true;
    send_again(ledger, b, mark);
}

bool
ledger_differs(struct ledger *ledger, unsigned backup, uint64_t attempt, const char **path,
    uint64_t *size)
{
    struct backup *b = &ledger->backups[backup];
    struct mark *mark = end_comparison(b, attempt);

    if (!mark)
        return false;
    mark->compares = mark->is_exact = false;
    b->filling.copied++;
    mark = send_again(ledger, b, mark);
    *path = mark ? mark->path : NULL;
    *size = mark ? mark->size : 0;
    return true;
}

/* The time of the next work that no message triggers. */
static uint64_t
due_of(const struct ledger *ledger, const struct backup *b)
{
    uint64_t due = b->resting ? b->rest_due_ms : UINT64_MAX;

    if (ledger_cause_ms(b) < due)
        due = ledger_cause_ms(b);
    if (ledger_wake_ms(ledger, b) < due)
        due = ledger_wake_ms(ledger, b);
    if (is_full(ledger, b))
        return UINT64_MAX;
    if ((b->is_open && b->queue && !is_blocked(b, b->queue)) ||
        ((b->is_waking || !b->queue) && ledger_may_load(ledger, b)))
        due = 0;
    return b->is_open && due < ledger_probe_ms(b) ? ledger_probe_ms(b) : due;
}

uint64_t
ledger_due_ms_of(const struct ledger *ledger, unsigned backup)
{
    return due_of(ledger, &ledger->backups[backup]);
}
