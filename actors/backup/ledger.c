#include "actors/backup/ledger_internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

struct ledger *
ledger_new(const struct ledger_args *args)
{
    struct ledger *ledger = memory_new(sizeof *ledger);

    ledger->args = *args;
    ledger->next_attempt = args->first_attempt;
    ledger->random = args->seed | 1;
    ledger->backups = memory_new(WAIT_BACKUPS_MAX * sizeof *ledger->backups);
    return ledger;
}

static void
free_list(struct ledger *ledger, struct backup *b, struct mark **list)
{
    while (*list) {
        struct mark *mark = *list;

        DL_DELETE(*list, mark);
        mark->is_saved = false; /* the rows stay */
        wait_release(&mark->links, ledger_index(ledger, b));
        ledger_forget(ledger, b, mark);
    }
}

static void
forget_renames(struct backup *b)
{
    for (; b->rename_count > 0; b->rename_count--) {
        free(b->renames[b->rename_count - 1].from);
        free(b->renames[b->rename_count - 1].to);
    }
}

static void
backup_fini(struct ledger *ledger, struct backup *b)
{
    struct sent *sent, *next;

    HASH_ITER(hh, b->sent, sent, next)
    {
        HASH_DEL(b->sent, sent);
        if (!sent->prunes_tree)
            DL_APPEND(b->queue, sent->mark);
        free(sent);
    }
    if (b->walking)
        DL_APPEND(b->queue, b->walking);
    free_list(ledger, b, &b->queue);
    free_list(ledger, b, &b->resting);
    wait_release(&b->idle_links, ledger_index(ledger, b));
    ledger_forget_arrivals(ledger, b);
    forget_renames(b);
    free(b->renames);
    free(b->loaded_path);
    free(b->walk_after);
    free(b->reason);
    free(b->shut_by);
    free(b->woken);
    free(b->name);
}

void
ledger_free(struct ledger **ledger)
{
    if (!*ledger)
        return;
    for (unsigned i = 0; i < (*ledger)->backup_count; i++)
        backup_fini(*ledger, &(*ledger)->backups[i]);
    free((*ledger)->backups);
    free(*ledger);
    *ledger = NULL;
}

unsigned
ledger_index(const struct ledger *ledger, const struct backup *b)
{
    return (unsigned) (b - ledger->backups);
}

unsigned
ledger_add(struct ledger *ledger, uint32_t id, const char *name)
{
    struct backup *b = &ledger->backups[ledger->backup_count];

    assert(ledger->backup_count < WAIT_BACKUPS_MAX);
    b->id = id;
    b->name = memory_copy(name, strlen(name));
    b->loaded_path = memory_new(PATH_BYTES_MAX + 1);
    catalog_lag_sum(ledger->args.catalog, id, &b->spilled, &b->spilled_bytes);
    b->promised = b->spilled;
    b->walk_number = ledger->args.first_attempt; /* differs from the walks of earlier ledgers */
    b->has_rows = true;
    b->sleep_due_ms = UINT64_MAX;
    ledger_see_all(b);
    ledger_load(ledger, b);
    return ledger->backup_count++;
}

/*
 * The policies may have changed. A removal is only complete if its prune and its walk follow the
 * same policies, so such a walk begins again. Any other walk only repeats its last request.
 */
void
ledger_take(struct ledger *ledger, struct ledger *old, unsigned old_backup)
{
    struct backup *b = &ledger->backups[ledger->backup_count++], *from = &old->backups[old_backup];

    *b = *from;
    b->idle_links = NULL;
    wait_pass_on(&from->idle_links, &b->idle_links);
    *from = (struct backup){ 0 };
    if (ledger->next_attempt < old->next_attempt)
        ledger->next_attempt = old->next_attempt;
    b->walk_number = ledger->args.first_attempt;
    b->walk_asked = false;
    if (b->walking && b->walking->removes)
        ledger_cancel_walk(b);
}

void
ledger_restart(struct ledger *ledger, unsigned backup)
{
    struct backup *b = &ledger->backups[backup];

    while (b->sent)
        ledger_ended(ledger, backup, b->sent->attempt, RETRY, CAUSE_BUSY,
            view_of("a reload has started the backup again"));
    b->no_space_bytes = 0;
    ledger_note_success(b);
    ledger_reached(ledger, backup, view_of(""));
    ledger_revive(ledger, backup, "");
}

struct mark *
ledger_find(struct backup *b, const char *path)
{
    struct mark *mark;

    HASH_FIND_STR(b->marks, path, mark);
    return mark;
}

bool
ledger_takes(unsigned kind)
{
    return kind == REMOVE || kind == REMOVE_TREE || kind == RENAME;
}

unsigned
ledger_flags(const struct mark *mark)
{
    return (mark->removes ? REMOVES : 0) | (mark->compares ? COMPARES : 0);
}

struct mark *
ledger_mark_new(struct backup *b, const char *path, unsigned flagged, uint64_t seq)
{
    const unsigned kind = flagged & KIND_MASK;
    size_t length = strlen(path);
    struct mark *mark = memory_new(sizeof *mark + length + 1);

    memcpy(mark->path, path, length);
    mark->kind = (uint8_t) kind;
    mark->removes = (flagged & REMOVES) || ledger_takes(kind);
    mark->compares = flagged & COMPARES;
    mark->seq = mark->first_seq = seq;
    mark->since_ms = clock_ms();
    mark->is_dirty = true;
    b->count++;
    b->promised++;
    if (kind != RENAME) {
        mark->is_newest = true;
        HASH_ADD_KEYPTR(hh, b->marks, mark->path, length, mark);
    }
    return mark;
}

static struct mark **
list_of(struct backup *b, const struct mark *mark)
{
    return mark->state == RESTING ? &b->resting : &b->queue;
}

void
ledger_enqueue(struct backup *b, struct mark *mark, bool in_front)
{
    struct mark **list = list_of(b, mark);

    if (list == &b->queue)
        b->queued++;
    if (list == &b->resting && mark->due_ms < b->rest_due_ms)
        b->rest_due_ms = mark->due_ms;
    if (in_front)
        DL_PREPEND(*list, mark);
    else
        DL_APPEND(*list, mark);
}

void
ledger_unlist(struct backup *b, struct mark *mark)
{
    struct mark **list = list_of(b, mark);

    assert(mark->state == QUEUED || mark->state == RESTING);
    if (list == &b->queue)
        b->queued--;
    DL_DELETE(*list, mark);
    if (mark->is_dead)
        b->dead--;
    else if (mark->is_quarantined)
        b->quarantined--;
    mark->is_dead = mark->is_quarantined = false;
}

void
ledger_drop_body(struct backup *b, struct mark *mark)
{
    b->body_bytes -= mark->attribute_bytes;
    free(mark->attributes);
    mark->attributes = NULL;
    mark->attribute_bytes = mark->was_ns = 0;
    if (!mark->body)
        return;
    b->body_bytes -= body_holds(mark->body);
    body_clear(mark->body);
    free(mark->body);
    mark->body = NULL;
}

void
ledger_unindex(struct backup *b, struct mark *mark)
{
    if (mark->is_newest)
        HASH_DEL(b->marks, mark);
    mark->is_newest = false;
}

static void
end_filling(struct ledger *ledger, struct backup *b)
{
    uint64_t held, missing;

    b->filling.is_on = false;
    catalog_held_count(ledger->args.catalog, b->id, &held, &missing);
    LOG(INFO, "backup_filled",
        "backup=%s files=%" PRIu64 " copied=%" PRIu64 " held=%" PRIu64 " missing=%" PRIu64, b->name,
        b->filling.total, b->filling.copied, held, missing);
}

void
ledger_forget(struct ledger *ledger, struct backup *b, struct mark *mark)
{
    assert(!mark->links);
    ledger_unsave(ledger, b, mark);
    ledger_unindex(b, mark);
    ledger_drop_body(b, mark);
    b->count--;
    if (b->count + b->spilled == 0 && b->filling.is_on)
        end_filling(ledger, b);
    b->bytes -= mark->size;
    b->detached -= mark->is_detached;
    if (b->detached == 0)
        forget_renames(b);
    free(mark->to);
    free(mark->after);
    free(mark->moved_to);
    free(mark->reason);
    free(mark);
}

static void
keep_body(struct ledger *ledger, struct backup *b, struct mark *mark, const struct body *body)
{
    if (!body || body_view(body).length == 0 ||
        b->body_bytes + body_holds(body) > ledger->args.window_bytes)
        return;
    mark->body = memory_new(sizeof *mark->body);
    body_share(mark->body, body);
    b->body_bytes += body_holds(mark->body);
}

/* A fetch brings the attributes along. An empty file is never fetched. */
static void
keep_attributes(struct backup *b, struct mark *mark, const struct promise *p)
{
    mark->was_ns = p->was_ns;
    if (p->attributes.length == 0 || (!mark->body && !p->was_ns && p->size > 0))
        return;
    mark->attributes = view_dup(p->attributes);
    mark->attribute_bytes = p->attributes.length;
    b->body_bytes += mark->attribute_bytes;
}

/* The kind of a mark that replaces an older, unsent mark and a newer change. */
static unsigned
combine(unsigned old, unsigned kind)
{
    bool old_is_tree = old == REMOVE_TREE || old == LAG_PRUNE || old == LAG_TREE;

    if (kind == LAG_TREE || (old == LAG_TREE && kind == LAG_PRUNE))
        return LAG_TREE;
    if (kind == REMOVE_TREE || kind == LAG_PRUNE)
        return LAG_PRUNE; /* by state: a change that was never sent may have created parents */
    if (old_is_tree)
        return kind == REMOVE ? LAG_PRUNE : LAG_TREE; /* made again, with what is below it */
    if (kind == REMOVE || kind == CHMOD || kind == LAG_PATH)
        return old == kind ? kind : LAG_PATH;
    return kind;
}

static void
set_content(struct ledger *ledger, struct backup *b, struct mark *mark, const struct promise *p)
{
    bool has_content = mark->kind == PUT || mark->kind == LAG_PATH || mark->kind == LAG_TREE;

    mark->is_held = false;
    free(mark->moved_to);
    mark->moved_to = p->left_for ? memory_copy(p->left_for, strlen(p->left_for)) : NULL;
    ledger_drop_body(b, mark);
    b->bytes -= mark->size;
    mark->size = has_content ? p->size : 0;
    b->bytes += mark->size;
    mark->mode = p->mode;
    mark->mtime_ns = p->mtime_ns;
    if (mark->kind != PUT)
        return;
    keep_body(ledger, b, mark, p->body);
    keep_attributes(b, mark, p);
}

static bool
covers_below(unsigned kind)
{
    return kind == LAG_TREE || kind == LAG_PRUNE;
}

/* Reuse the mark for a newer change. The older change is superseded. */
static void
renew(struct ledger *ledger, struct backup *b, struct mark *mark, const struct promise *p,
    unsigned flagged)
{
    const unsigned kind = flagged & KIND_MASK;
    const bool removes = (flagged & REMOVES) || ledger_takes(kind);
    bool keeps_place = mark->state == QUEUED && mark->kind == PUT && kind == PUT;
    bool sets_mode = kind == CHMOD && (mark->kind == PUT || mark->kind == MKDIR);

    b->superseded++;
    b->promised++;
    mark->seq = p->seq;
    mark->is_dirty = true;
    if (sets_mode) {
        mark->mode = p->mode; /* the pending file or directory gets this mode */
        return;
    }
    if (!keeps_place)
        ledger_unlist(b, mark);
    mark->kind = (uint8_t) combine(mark->kind, kind);
    /*
     * New content at a path does not cancel a pending removal below the path. A new directory
     * cancels no removal, because the removal of an empty directory would leave the old file.
     */
    mark->removes = removes || (mark->removes && (covers_below(mark->kind) || kind != PUT));
    mark->compares = mark->compares && (flagged & COMPARES);
    mark->rounds = mark->tries = 0;
    mark->state = QUEUED;
    free(mark->after); /* the walk of a tree starts again */
    mark->after = NULL;
    set_content(ledger, b, mark, p);
    if (!keeps_place)
        ledger_enqueue(b, mark, false);
}

/* ---- removed trees ------------------------------------------------------------------ */

/*
 * A mark in flight below a removed tree is not retried. A RENAME is an exception, because it has a
 * second path. Delete the row now: when the attempt ends, the row may belong to another mark.
 */
static void
disown(struct ledger *ledger, struct backup *b, struct mark *mark, struct view tree)
{
    char *path = ledger_by_now(b, mark, mark->path);

    if (mark->kind != RENAME && path_is_under(view_of(path), tree)) {
        ledger_unsave(ledger, b, mark);
        ledger_unindex(b, mark);
        mark->is_disowned = true;
    }
    free(path);
}

static void
disown_below(struct ledger *ledger, struct backup *b, struct view tree)
{
    struct sent *sent, *next;
    struct mark *mark;

    HASH_ITER(hh, b->sent, sent, next)
    {
        if (sent->mark && sent->mark->state == SENT)
            disown(ledger, b, sent->mark, tree);
    }
    for (mark = b->queue; mark && b->detached > 0; mark = mark->next)
        if (mark->is_detached)
            disown(ledger, b, mark, tree);
}

static uint64_t
drop_rows(struct ledger *ledger, struct backup *b, const char *path, bool at_too)
{
    uint64_t rows, bytes, rows_after, bytes_after;

    if (!b->has_rows && !b->has_sleepers)
        return 0;
    catalog_lag_sum(ledger->args.catalog, b->id, &rows, &bytes);
    catalog_lag_delete_below(ledger->args.catalog, b->id, path);
    if (at_too)
        catalog_lag_delete(ledger->args.catalog, b->id, path);
    catalog_lag_sum(ledger->args.catalog, b->id, &rows_after, &bytes_after);
    b->superseded += ledger_unspill(b, rows - rows_after, bytes - bytes_after);
    return rows - rows_after;
}

static uint64_t
later(uint64_t one, uint64_t other)
{
    return one > other ? one : other;
}

uint64_t
ledger_drop_below(struct ledger *ledger, struct backup *b, const char *path, bool at_too,
    struct wait_link **heir, uint64_t *newest_seq)
{
    struct view tree = view_of(path);
    struct mark *mark, *next;
    uint64_t dropped = 0, rows;

    disown_below(ledger, b, tree);
    HASH_ITER(hh, b->marks, mark, next)
    {
        bool is_below = path_is_under(view_of(mark->path), tree);

        if (mark->state == SENT || !(is_below || (at_too && strcmp(mark->path, path) == 0)))
            continue;
        if (mark->state == WALKING)
            ledger_cancel_walk(b);
        ledger_unlist(b, mark);
        wait_pass_on(&mark->links, heir);
        *newest_seq = later(*newest_seq, later(mark->seq, mark->dropped_seq));
        ledger_forget(ledger, b, mark);
        b->superseded++;
        dropped++;
    }
    rows = drop_rows(ledger, b, path, at_too);
    *newest_seq = rows > 0 ? UINT64_MAX : *newest_seq; /* the seq of the rows is unknown */
    return dropped + rows;
}

/* ---- marks -------------------------------------------------------------------------- */

struct mark *
ledger_mark(struct ledger *ledger, struct backup *b, const struct promise *p, unsigned flagged)
{
    unsigned kind = flagged & KIND_MASK;
    const unsigned flags = (flagged & (REMOVES | COMPARES)) | (ledger_takes(kind) ? REMOVES : 0);
    struct mark *mark = ledger_known(ledger, b, p->path);
    struct wait_link *links = NULL;
    uint64_t dropped_seq = 0;
    bool is_under_way = mark && mark->state == SENT;

    if (mark && mark->seq >= p->seq)
        return mark;
    if (mark && mark->state == WALKING)
        ledger_cancel_walk(b);
    /* A comparison replaces no pending change. */
    if ((flags & REMOVES) && (kind == REMOVE_TREE || kind == LAG_PRUNE || kind == LAG_TREE) &&
        ledger_drop_below(ledger, b, p->path, false, &links, &dropped_seq) > 0 &&
        kind == REMOVE_TREE)
        kind = LAG_PRUNE;
    if (mark && !is_under_way) {
        renew(ledger, b, mark, p, kind | flags);
    } else if (!mark && ledger_is_full(ledger, b)) {
        wait_pass_on(&links, &b->idle_links);
        ledger_spill(ledger, b, p, kind | flags);
        return NULL;
    } else {
        bool covers_tree =
            is_under_way && (mark->covers_tree || ledger_by_state(mark->kind) != LAG_PATH);
        bool has_row = is_under_way && !covers_tree && mark->is_saved;
        bool removes =
            (flags & REMOVES) || (is_under_way && mark->removes && (covers_tree || kind != PUT));
        /* Otherwise a copy torn by a crash, with the right size and time, would stay. */
        bool compares = (flags & COMPARES) && (!is_under_way || mark->compares);

        if (is_under_way)
            ledger_unindex(b, mark); /* the attempt continues, but the result is superseded */
        mark = ledger_mark_new(b, p->path, kind | flags, p->seq);
        mark->removes = removes;
        mark->compares = compares;
        mark->is_saved = has_row; /* the old mark does not delete a row with the new seq */
        mark->is_barrier = is_under_way;
        mark->covers_tree = covers_tree;
        set_content(ledger, b, mark, p);
        ledger_enqueue(b, mark, false);
    }
    wait_pass_on(&links, &mark->links);
    mark->dropped_seq = later(mark->dropped_seq, dropped_seq);
    return mark;
}
