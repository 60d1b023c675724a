#include "actors/backup/queue_internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct queues *
queues_new(const struct queues_args *args)
{
    struct queues *queues = memory_new(sizeof *queues);

    queues->args = *args;
    queues->next_attempt = args->first_attempt;
    queues->random = args->seed | 1;
    queues->of = memory_new(WAIT_BACKUPS_MAX * sizeof *queues->of);
    return queues;
}

static void
free_list(struct queues *queues, struct queue *q, struct item **list)
{
    while (*list) {
        struct item *item = *list;

        DL_DELETE(*list, item);
        item->is_saved = false; /* the rows stay */
        wait_release(&item->links, queue_index(queues, q));
        queue_forget(queues, q, item);
    }
}

static void
forget_renames(struct queue *q)
{
    for (; q->rename_count > 0; q->rename_count--) {
        free(q->renames[q->rename_count - 1].from);
        free(q->renames[q->rename_count - 1].to);
    }
}

static void
queue_fini(struct queues *queues, struct queue *q)
{
    struct sent *sent, *next;

    HASH_ITER(hh, q->sent, sent, next)
    {
        HASH_DEL(q->sent, sent);
        if (!sent->prunes_tree)
            DL_APPEND(q->ready, sent->item);
        free(sent);
    }
    if (q->walking)
        DL_APPEND(q->ready, q->walking);
    free_list(queues, q, &q->ready);
    free_list(queues, q, &q->backing_off);
    wait_release(&q->idle_links, queue_index(queues, q));
    queue_forget_arrivals(queues, q);
    forget_renames(q);
    free(q->renames);
    free(q->loaded_path);
    free(q->walk_after);
    free(q->reason);
    free(q->shut_by);
    free(q->retried);
    free(q->name);
}

void
queues_free(struct queues **queues)
{
    if (!*queues)
        return;
    for (unsigned i = 0; i < (*queues)->backup_count; i++)
        queue_fini(*queues, &(*queues)->of[i]);
    free((*queues)->of);
    free(*queues);
    *queues = NULL;
}

unsigned
queue_index(const struct queues *queues, const struct queue *q)
{
    return (unsigned) (q - queues->of);
}

enum { FILLING_NAME_BYTES = 32 };

/* A number in the catalog. The last files of a comparison may still be pending after a restart. */
static const char *
filling_name(const struct queue *q, char name[FILLING_NAME_BYTES])
{
    snprintf(name, FILLING_NAME_BYTES, "filling/%" PRIu32, q->id);
    return name;
}

void
queue_set_filling(struct queues *queues, struct queue *q, bool is_on)
{
    char name[FILLING_NAME_BYTES];
    struct report report; /* a failure breaks the catalog */

    q->filling.is_on = is_on;
    catalog_set_number(queues->args.catalog, filling_name(q, name), is_on, &report);
}

unsigned
queues_add(struct queues *queues, uint32_t id, const char *name)
{
    struct queue *q = &queues->of[queues->backup_count];
    char number[FILLING_NAME_BYTES];

    assert(queues->backup_count < WAIT_BACKUPS_MAX);
    q->id = id;
    q->name = memory_copy(name, strlen(name));
    q->loaded_path = memory_new(PATH_BYTES_MAX + 1);
    catalog_pending_sum(queues->args.catalog, id, &q->spilled, &q->spilled_bytes);
    q->promised = q->spilled;
    q->filling.is_on =
        q->spilled > 0 && catalog_number(queues->args.catalog, filling_name(q, number)) > 0;
    q->walk_number = queues->args.first_attempt; /* differs from the walks of earlier queues */
    q->has_rows = true;
    q->parked_due_ms = UINT64_MAX;
    queue_see_all(q);
    queue_load(queues, q);
    return queues->backup_count++;
}

/*
 * The policies may have changed. A removal is only complete if its prune and its walk follow the
 * same policies, so such a walk begins again. Any other walk only repeats its last request.
 */
void
queues_take(struct queues *queues, struct queues *old, unsigned old_backup)
{
    struct queue *q = &queues->of[queues->backup_count++], *from = &old->of[old_backup];

    *q = *from;
    q->idle_links = NULL;
    wait_pass_on(&from->idle_links, &q->idle_links);
    *from = (struct queue){ 0 };
    if (queues->next_attempt < old->next_attempt)
        queues->next_attempt = old->next_attempt;
    q->walk_number = queues->args.first_attempt;
    q->walk_asked = false;
    if (q->walking && q->walking->removes)
        queue_cancel_walk(q);
}

void
queue_restart(struct queues *queues, unsigned backup)
{
    struct queue *q = &queues->of[backup];

    while (q->sent)
        queue_ended(queues, backup, q->sent->attempt, RETRY, CAUSE_BUSY,
            view_of("a reload has started the backup again"));
    q->no_space_bytes = 0;
    queue_note_success(q);
    queue_reached(queues, backup, view_of(""));
    queue_retry(queues, backup, "");
}

struct item *
queue_find(struct queue *q, const char *path)
{
    struct item *item;

    HASH_FIND_STR(q->items, path, item);
    return item;
}

bool
queue_takes(unsigned kind)
{
    return kind == REMOVE || kind == REMOVE_TREE || kind == RENAME;
}

unsigned
queue_flags(const struct item *item)
{
    return (item->removes ? REMOVES : 0) | (item->compares ? COMPARES : 0);
}

struct item *
queue_item_new(struct queue *q, const char *path, unsigned flagged, uint64_t seq)
{
    const unsigned kind = flagged & KIND_MASK;
    size_t length = strlen(path);
    struct item *item = memory_new(sizeof *item + length + 1);

    memcpy(item->path, path, length);
    item->kind = (uint8_t) kind;
    item->removes = (flagged & REMOVES) || queue_takes(kind);
    item->compares = flagged & COMPARES;
    item->seq = item->first_seq = seq;
    item->since_ms = clock_ms();
    item->is_dirty = true;
    q->count++;
    q->promised++;
    if (kind != RENAME) {
        item->is_newest = true;
        HASH_ADD_KEYPTR(hh, q->items, item->path, length, item);
    }
    return item;
}

static struct item **
list_of(struct queue *q, const struct item *item)
{
    return item->state == BACKING_OFF ? &q->backing_off : &q->ready;
}

void
queue_list(struct queue *q, struct item *item, bool in_front)
{
    struct item **list = list_of(q, item);

    if (list == &q->ready)
        q->ready_count++;
    if (list == &q->backing_off && item->due_ms < q->backoff_due_ms)
        q->backoff_due_ms = item->due_ms;
    if (in_front)
        DL_PREPEND(*list, item);
    else
        DL_APPEND(*list, item);
}

void
queue_unlist(struct queue *q, struct item *item)
{
    struct item **list = list_of(q, item);

    assert(item->state == READY || item->state == BACKING_OFF);
    if (list == &q->ready)
        q->ready_count--;
    DL_DELETE(*list, item);
    if (item->is_dead)
        q->dead--;
    else if (item->is_quarantined)
        q->quarantined--;
    item->is_dead = item->is_quarantined = false;
}

void
queue_drop_body(struct queue *q, struct item *item)
{
    q->body_bytes -= item->attribute_bytes;
    free(item->attributes);
    item->attributes = NULL;
    item->attribute_bytes = item->was_ns = 0;
    if (!item->body)
        return;
    q->body_bytes -= body_holds(item->body);
    body_clear(item->body);
    free(item->body);
    item->body = NULL;
}

void
queue_unindex(struct queue *q, struct item *item)
{
    if (item->is_newest)
        HASH_DEL(q->items, item);
    item->is_newest = false;
}

static void
end_filling(struct queues *queues, struct queue *q)
{
    uint64_t held, missing;

    queue_set_filling(queues, q, false);
    catalog_held_count(queues->args.catalog, q->id, &held, &missing);
    LOG(INFO, "backup_filled",
        "backup=%s files=%" PRIu64 " copied=%" PRIu64 " held=%" PRIu64 " missing=%" PRIu64, q->name,
        q->filling.total, q->filling.copied, held, missing);
}

void
queue_forget(struct queues *queues, struct queue *q, struct item *item)
{
    assert(!item->links);
    queue_unsave(queues, q, item);
    queue_unindex(q, item);
    queue_drop_body(q, item);
    q->count--;
    if (q->count + q->spilled == 0 && q->filling.is_on)
        end_filling(queues, q);
    q->bytes -= item->size;
    q->detached -= item->is_detached;
    if (q->detached == 0)
        forget_renames(q);
    free(item->to);
    free(item->after);
    free(item->moved_to);
    free(item->reason);
    free(item);
}

static void
keep_body(struct queues *queues, struct queue *q, struct item *item, const struct body *body)
{
    if (!body || body_view(body).length == 0 ||
        q->body_bytes + body_holds(body) > queues->args.window_bytes)
        return;
    item->body = memory_new(sizeof *item->body);
    body_share(item->body, body);
    q->body_bytes += body_holds(item->body);
}

/* A fetch brings the attributes along. An empty file is never fetched. */
static void
keep_attributes(struct queue *q, struct item *item, const struct update *u)
{
    item->was_ns = u->was_ns;
    if (u->attributes.length == 0 || (!item->body && !u->was_ns && u->size > 0))
        return;
    item->attributes = view_dup(u->attributes);
    item->attribute_bytes = u->attributes.length;
    q->body_bytes += item->attribute_bytes;
}

/* The kind of an item that replaces an older, unsent item and a newer change. */
static unsigned
combine(unsigned old, unsigned kind)
{
    bool old_is_tree = old == REMOVE_TREE || old == SYNC_PRUNE || old == SYNC_TREE;

    if (kind == SYNC_TREE || (old == SYNC_TREE && kind == SYNC_PRUNE))
        return SYNC_TREE;
    if (kind == REMOVE_TREE || kind == SYNC_PRUNE)
        return SYNC_PRUNE; /* by state: a change that was never sent may have created parents */
    if (old_is_tree)
        return kind == REMOVE ? SYNC_PRUNE : SYNC_TREE; /* made again, with what is below it */
    if (kind == REMOVE || kind == CHMOD || kind == SYNC_PATH)
        return old == kind ? kind : SYNC_PATH;
    return kind;
}

static void
set_content(struct queues *queues, struct queue *q, struct item *item, const struct update *u)
{
    bool has_content = item->kind == PUT || item->kind == SYNC_PATH || item->kind == SYNC_TREE;

    item->is_held = false;
    free(item->moved_to);
    item->moved_to = u->left_for ? memory_copy(u->left_for, strlen(u->left_for)) : NULL;
    queue_drop_body(q, item);
    q->bytes -= item->size;
    item->size = has_content ? u->size : 0;
    q->bytes += item->size;
    item->mode = u->mode;
    item->mtime_ns = u->mtime_ns;
    if (item->kind != PUT)
        return;
    keep_body(queues, q, item, u->body);
    keep_attributes(q, item, u);
}

static bool
covers_below(unsigned kind)
{
    return kind == SYNC_TREE || kind == SYNC_PRUNE;
}

/* Reuse the item for a newer change. The older change is superseded. */
static void
renew(struct queues *queues, struct queue *q, struct item *item, const struct update *u,
    unsigned flagged)
{
    const unsigned kind = flagged & KIND_MASK;
    const bool removes = (flagged & REMOVES) || queue_takes(kind);
    bool keeps_place = item->state == READY && item->kind == PUT && kind == PUT;
    bool sets_mode = kind == CHMOD && (item->kind == PUT || item->kind == MKDIR);

    q->superseded++;
    q->promised++;
    item->seq = u->seq;
    item->is_dirty = true;
    if (sets_mode) {
        item->mode = u->mode; /* the pending file or directory gets this mode */
        return;
    }
    if (!keeps_place)
        queue_unlist(q, item);
    item->kind = (uint8_t) combine(item->kind, kind);
    /*
     * New content at a path does not cancel a pending removal below the path. A new directory
     * cancels no removal, because the removal of an empty directory would leave the old file.
     */
    item->removes = removes || (item->removes && (covers_below(item->kind) || kind != PUT));
    item->compares = item->compares && (flagged & COMPARES);
    item->rounds = item->tries = 0;
    item->state = READY;
    free(item->after); /* the walk of a tree starts again */
    item->after = NULL;
    set_content(queues, q, item, u);
    if (!keeps_place)
        queue_list(q, item, false);
}

/* ---- removed trees ------------------------------------------------------------------ */

/*
 * An item in flight below a removed tree is not retried. A RENAME is an exception, because it has a
 * second path. Delete the row now: when the attempt ends, the row may belong to another item.
 */
static void
disown(struct queues *queues, struct queue *q, struct item *item, struct view tree)
{
    char *path = queue_current_name(q, item, item->path);

    if (item->kind != RENAME && path_is_under(view_of(path), tree)) {
        queue_unsave(queues, q, item);
        queue_unindex(q, item);
        item->is_disowned = true;
    }
    free(path);
}

static void
disown_below(struct queues *queues, struct queue *q, struct view tree)
{
    struct sent *sent, *next;
    struct item *item;

    HASH_ITER(hh, q->sent, sent, next)
    {
        if (sent->item && sent->item->state == SENT)
            disown(queues, q, sent->item, tree);
    }
    for (item = q->ready; item && q->detached > 0; item = item->next)
        if (item->is_detached)
            disown(queues, q, item, tree);
}

static uint64_t
drop_rows(struct queues *queues, struct queue *q, const char *path, bool at_too)
{
    uint64_t rows, bytes, rows_after, bytes_after;

    if (!q->has_rows && !q->has_parked)
        return 0;
    catalog_pending_sum(queues->args.catalog, q->id, &rows, &bytes);
    catalog_pending_delete_below(queues->args.catalog, q->id, path);
    if (at_too)
        catalog_pending_delete(queues->args.catalog, q->id, path);
    catalog_pending_sum(queues->args.catalog, q->id, &rows_after, &bytes_after);
    q->superseded += queue_unspill(q, rows - rows_after, bytes - bytes_after);
    return rows - rows_after;
}

static uint64_t
later(uint64_t one, uint64_t other)
{
    return one > other ? one : other;
}

uint64_t
queue_drop_below(struct queues *queues, struct queue *q, const char *path, bool at_too,
    struct wait_link **heir, uint64_t *newest_seq)
{
    struct view tree = view_of(path);
    struct item *item, *next;
    uint64_t dropped = 0, rows;

    disown_below(queues, q, tree);
    HASH_ITER(hh, q->items, item, next)
    {
        bool is_below = path_is_under(view_of(item->path), tree);

        if (item->state == SENT || !(is_below || (at_too && strcmp(item->path, path) == 0)))
            continue;
        if (item->state == WALKING)
            queue_cancel_walk(q);
        queue_unlist(q, item);
        wait_pass_on(&item->links, heir);
        *newest_seq = later(*newest_seq, later(item->seq, item->dropped_seq));
        queue_forget(queues, q, item);
        q->superseded++;
        dropped++;
    }
    rows = drop_rows(queues, q, path, at_too);
    *newest_seq = rows > 0 ? UINT64_MAX : *newest_seq; /* the seq of the rows is unknown */
    return dropped + rows;
}

/* ---- items -------------------------------------------------------------------------- */

struct item *
queue_set(struct queues *queues, struct queue *q, const struct update *u, unsigned flagged)
{
    unsigned kind = flagged & KIND_MASK;
    const unsigned flags = (flagged & (REMOVES | COMPARES)) | (queue_takes(kind) ? REMOVES : 0);
    struct item *item = queue_known(queues, q, u->path);
    struct wait_link *links = NULL;
    uint64_t dropped_seq = 0;
    bool is_under_way = item && item->state == SENT;

    if (item && item->seq >= u->seq)
        return item;
    if (item && item->state == WALKING)
        queue_cancel_walk(q);
    /* A comparison replaces no pending change. */
    if ((flags & REMOVES) && (kind == REMOVE_TREE || kind == SYNC_PRUNE || kind == SYNC_TREE) &&
        queue_drop_below(queues, q, u->path, false, &links, &dropped_seq) > 0 &&
        kind == REMOVE_TREE)
        kind = SYNC_PRUNE;
    if (item && !is_under_way) {
        renew(queues, q, item, u, kind | flags);
    } else if (!item && queue_is_full(queues, q)) {
        wait_pass_on(&links, &q->idle_links);
        queue_spill(queues, q, u, kind | flags);
        return NULL;
    } else {
        bool covers_tree =
            is_under_way && (item->covers_tree || queue_by_state(item->kind) != SYNC_PATH);
        bool has_row = is_under_way && !covers_tree && item->is_saved;
        bool removes =
            (flags & REMOVES) || (is_under_way && item->removes && (covers_tree || kind != PUT));
        /* Otherwise a copy torn by a crash, with the right size and time, would stay. */
        bool compares = (flags & COMPARES) && (!is_under_way || item->compares);

        if (is_under_way)
            queue_unindex(q, item); /* the attempt continues, but the result is superseded */
        item = queue_item_new(q, u->path, kind | flags, u->seq);
        item->removes = removes;
        item->compares = compares;
        item->is_saved = has_row; /* the old item does not delete a row with the new seq */
        item->is_barrier = is_under_way;
        item->covers_tree = covers_tree;
        set_content(queues, q, item, u);
        queue_list(q, item, false);
    }
    wait_pass_on(&links, &item->links);
    item->dropped_seq = later(item->dropped_seq, dropped_seq);
    return item;
}
