/*
 * The part of the queue in the catalog. A row is a saved item: a checkpoint saves items, and items
 * that do not fit in memory are "spilled" to rows.
 */

#include "actors/backup/queue_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum { LOAD_ROWS = 1024 };

bool
queue_is_full(struct queues *queues, struct queue *q)
{
    return q->has_rows || (q->count >= queues->args.window_items && !queue_make_room(queues, q));
}

unsigned
queue_by_state(unsigned kind)
{
    switch (kind) {
    case REMOVE_TREE: return SYNC_PRUNE;
    case SYNC_PRUNE:
    case SYNC_TREE: return kind;
    default: return SYNC_PATH;
    }
}

/* Items use monotonic time, rows use wall-clock time. */
static uint64_t
wall_of(uint64_t ms)
{
    return clock_wall_ns() / 1000000 + ms - clock_ms();
}

/* The result is limited: the clock may have been set back by years since the row was saved. */
static uint64_t
monotonic_of(uint64_t wall_ms, uint64_t ahead_max_ms)
{
    uint64_t now = clock_ms(), wall = clock_wall_ns() / 1000000;

    if (wall_ms >= wall)
        return now + (wall_ms - wall < ahead_max_ms ? wall_ms - wall : ahead_max_ms);
    return wall - wall_ms < now ? now - (wall - wall_ms) : 0;
}

uint64_t
queue_unspill(struct queue *q, uint64_t rows, uint64_t bytes)
{
    /* Rows of items in flight are counted as items, so stop at zero. */
    const uint64_t counted = rows < q->spilled ? rows : q->spilled;

    q->spilled -= counted;
    q->spilled_bytes -= bytes < q->spilled_bytes ? bytes : q->spilled_bytes;
    queue_count_parked(q);
    return counted;
}

void
queue_spill(struct queues *queues, struct queue *q, const struct update *u, unsigned flagged)
{
    const unsigned kind = flagged & KIND_MASK;
    struct catalog_pending old,
        row = {
            .backup = q->id,
            .path = u->path,
            .seq = u->seq,
            .kind = queue_by_state(kind),
            .removes = flagged & REMOVES,
            .compares = flagged & COMPARES,
            .mode = u->mode,
            .size = kind == PUT || kind == SYNC_PATH ? u->size : 0,
            .since_ms = wall_of(clock_ms()),
            .reason = u->left_for ? u->left_for : "",
        };
    struct report report;

    if (catalog_pending_get(queues->args.catalog, q->id, u->path, &old)) {
        q->superseded += queue_unspill(q, 1, old.size);
        if (old.kind != SYNC_PATH && row.kind != SYNC_PRUNE)
            row.kind = SYNC_TREE;
        if (old.seq > u->seq && old.kind != SYNC_PRUNE && row.kind == SYNC_PRUNE)
            row.kind = SYNC_TREE; /* a prune alone would not bring the newer change */
        row.removes = row.removes || (old.removes && (old.kind != SYNC_PATH || kind != PUT));
        row.compares = row.compares && old.compares;
        if (kind == CHMOD || old.seq > u->seq)
            row.size = old.size;
        if (old.seq > u->seq) /* an older change has failed: the newer change stays pending */
            row.seq = old.seq;
    }
    if (catalog_pending_put(queues->args.catalog, &row, &report) != DONE)
        return; /* the catalog is broken now; the next checkpoint reports the error */
    q->has_rows = true;
    q->promised++;
    q->spilled++;
    q->spilled_bytes += row.size;
    if (row.seq <= q->loaded_seq) { /* a row from a walk is older than the loaded rows */
        q->loaded_seq = row.seq;
        q->loaded_path[0] = '\0';
    }
}

void
queue_unsave(struct queues *queues, struct queue *q, struct item *item)
{
    const char *paths[] = { item->path, item->kind == RENAME ? item->to : NULL };

    for (int i = 0; i < 2 && item->is_saved && paths[i]; i++) {
        struct catalog_pending row;

        if (catalog_pending_get(queues->args.catalog, q->id, paths[i], &row) &&
            row.seq <= item->seq)
            catalog_pending_delete(queues->args.catalog, q->id, paths[i]);
    }
    item->is_saved = false;
}

struct loading {
    const struct queues *queues;
    struct queue *backup;
    uint64_t seen, loaded, bytes;
};

static uint64_t
due_of(const struct queues *queues, const struct catalog_pending *row)
{
    return monotonic_of(row->backoff_until_ms, queues->args.quarantine_ms);
}

static void
add_item(struct loading *loading, const struct catalog_pending *row)
{
    struct queue *q = loading->backup;
    struct item *item;

    if (queue_find(q, row->path))
        return; /* the item in memory has priority */
    loading->loaded++;
    loading->bytes += row->size;
    item = queue_item_new(q, row->path, queue_by_state(row->kind), row->seq);
    item->removes = row->removes;
    item->compares = row->compares;
    item->is_saved = true;
    item->is_dirty = false;
    item->mode = row->mode;
    item->size = row->size;
    q->bytes += row->size;
    item->since_ms = monotonic_of(row->since_ms, 0);
    item->rounds = (uint16_t) row->failures;
    if (*row->reason == '/')
        item->moved_to = memory_copy(row->reason, strlen(row->reason));
    if (row->backoff_until_ms > 0) {
        item->state = BACKING_OFF;
        item->due_ms = due_of(loading->queues, row);
        item->is_dead = row->is_dead;
        item->is_quarantined = !row->is_dead;
        item->reason = memory_copy(row->reason, strlen(row->reason));
        q->dead += row->is_dead;
        q->quarantined += !row->is_dead;
    }
    queue_list(q, item, false);
}

/* True if the backoff exceeds the maximum: the clock was set back after the row was saved. */
static bool
backs_off_too_long(const struct queues *queues, const struct catalog_pending *row)
{
    return row->backoff_until_ms > wall_of(clock_ms() + queues->args.quarantine_ms);
}

static void
load_row(void *context, const struct catalog_pending *row)
{
    struct loading *loading = context;
    struct queue *q = loading->backup;
    struct catalog_pending awake = *row;

    loading->seen++;
    q->loaded_seq = row->seq;
    snprintf(q->loaded_path, PATH_BYTES_MAX + 1, "%s", row->path);
    if (row->backoff_until_ms > 0 && q->has_parked) {
        if (!backs_off_too_long(loading->queues, row) &&
            queue_stays_parked(q, row, due_of(loading->queues, row)))
            return;
        awake.backoff_until_ms = 0;
    }
    add_item(loading, &awake);
}

struct item *
queue_recall(struct queues *queues, struct queue *q, const char *path)
{
    struct loading loading = { .queues = queues, .backup = q };
    struct catalog_pending row;

    if ((q->has_rows || q->has_parked) &&
        catalog_pending_get(queues->args.catalog, q->id, path, &row)) {
        add_item(&loading, &row);
        q->promised -= queue_unspill(q, loading.loaded, loading.bytes);
    }
    return queue_find(q, path);
}

static uint64_t
room_of(const struct queues *queues, const struct queue *q)
{
    return queues->args.window_items > q->count ? queues->args.window_items - q->count : 0;
}

bool
queue_may_load(const struct queues *queues, const struct queue *q)
{
    return (q->has_rows || q->is_scanning) && q->ready_count <= queues->args.window_items / 2 &&
        room_of(queues, q) > 0;
}

void
queue_load(struct queues *queues, struct queue *q)
{
    struct loading loading = { .queues = queues, .backup = q };
    uint64_t room;

    if (clock_ms() >= queue_parked_due_ms(queues, q))
        queue_see_all(q);
    if ((q->has_rows || q->is_scanning) && room_of(queues, q) == 0)
        queue_make_room(queues, q);
    if (!queue_may_load(queues, q))
        return;
    room = room_of(queues, q);
    catalog_pending_by_seq(queues->args.catalog, q->id, q->loaded_seq, q->loaded_path,
        room < LOAD_ROWS ? room : LOAD_ROWS, load_row, &loading);
    q->promised -= queue_unspill(q, loading.loaded, loading.bytes); /* already counted as rows */
    if (loading.seen > 0) {
        if (!q->ready && room_of(queues, q) == 0) /* all items back off; later rows may be ready */
            queue_make_room(queues, q);
        return;
    }
    q->has_rows = false;
    queue_seen_all(q);
    if (!q->has_parked) {
        q->superseded += q->spilled; /* items in memory have replaced these rows */
        q->spilled = q->spilled_bytes = 0;
    }
}

static enum outcome
save_row(struct queues *queues, struct queue *q, const struct item *item, const char *path,
    unsigned kind, struct report *report)
{
    const bool backs_off = item->is_quarantined || item->is_dead;
    /* A saved RENAME is done by state, so its source must wait for the target. */
    const char *moved_to =
        item->kind == RENAME && strcmp(path, item->path) == 0 ? item->to : item->moved_to;
    const char *reason = moved_to && (item->is_held || !backs_off) ? moved_to : item->reason;

    return catalog_pending_put(queues->args.catalog,
        &(struct catalog_pending){
            .backup = q->id,
            .path = path,
            .seq = item->seq,
            .kind = kind,
            .removes = item->removes,
            .compares = item->compares,
            .mode = item->mode,
            .size = item->size,
            .since_ms = wall_of(item->since_ms),
            .failures = item->rounds,
            .backoff_until_ms = backs_off ? wall_of(item->due_ms) : 0,
            .is_dead = item->is_dead,
            .reason = reason ? reason : "",
        },
        report);
}

/* A newer item of the path does not cover the paths below, so the tree stays pending. */
static void
cover_tree(struct item *newest, const struct item *tree)
{
    newest->is_dirty = newest->is_dirty || !newest->covers_tree || newest->removes != tree->removes;
    newest->covers_tree = true;
    newest->removes = newest->removes || tree->removes;
}

static enum outcome
cover_tree_in_row(struct queues *queues, struct catalog_pending *row, const struct item *tree,
    struct report *report)
{
    if (row->kind == SYNC_TREE && (row->removes || !tree->removes))
        return DONE;
    row->kind = SYNC_TREE;
    row->removes = row->removes || tree->removes;
    return catalog_pending_put(queues->args.catalog, row, report);
}

/*
 * Save the item, unless a newer item or row of the path owns the row. The item in the index may
 * also be older and in flight. That item deletes its own row at the end, so the later item needs a
 * row that stays.
 */
static enum outcome
save_unless_newer(struct queues *queues, struct queue *q, const struct item *item, const char *path,
    unsigned kind, struct report *report)
{
    struct item *newest = queue_find(q, path);
    struct catalog_pending row;

    if (newest && newest != item && newest->seq >= item->seq) {
        if (kind != SYNC_PATH)
            cover_tree(newest, item);
        return DONE;
    }
    if (catalog_pending_get(queues->args.catalog, q->id, path, &row) && row.seq > item->seq)
        return kind != SYNC_PATH ? cover_tree_in_row(queues, &row, item, report) : DONE;
    return save_row(queues, q, item, path, kind, report);
}

/* Save three paths: the source, the source after later renames, and the target. */
static enum outcome
save_rename(struct queues *queues, struct queue *q, const struct item *item, struct report *report)
{
    unsigned kind = item->is_file ? SYNC_PATH : SYNC_TREE;
    char *from = queue_current_name(q, item, item->path),
         *to = queue_current_name(q, item, item->to);
    const char *paths[] = { item->path, from, to };
    enum outcome outcome = DONE;

    for (int i = 0; i < 3 && outcome == DONE; i++)
        outcome = save_unless_newer(queues, q, item, paths[i],
            i == 2 && item->covers_tree ? SYNC_TREE : kind, report);
    free(from);
    free(to);
    return outcome;
}

/* The rows of the RENAME are saved, but newer items may be about to replace these rows. */
static void
keep_rename(struct queue *q, const struct item *item)
{
    const char *paths[] = { item->path, item->to };
    const bool are_trees[] = { !item->is_file, !item->is_file || item->covers_tree };

    for (int i = 0; i < 2; i++) {
        struct item *newest = are_trees[i] ? queue_find(q, paths[i]) : NULL;

        if (newest)
            cover_tree(newest, item);
    }
}

enum outcome
queue_save_item(struct queues *queues, struct queue *q, struct item *item, struct report *report)
{
    enum outcome outcome;
    char *path;

    if (item->kind == RENAME && !item->is_dirty)
        keep_rename(q, item);
    if (!item->is_dirty || item->is_disowned ||
        (item->kind != RENAME && !item->is_newest && !item->is_detached))
        return DONE;
    path = queue_current_name(q, item, item->path);
    outcome = item->kind == RENAME
        ? save_rename(queues, q, item, report)
        : save_unless_newer(queues, q, item, path,
              item->covers_tree ? SYNC_TREE : queue_by_state(item->kind), report);
    free(path);
    if (outcome == DONE) {
        item->is_saved = true;
        item->is_dirty = false;
    }
    return outcome;
}

static enum outcome
save_list(struct queues *queues, struct queue *q, struct item *list, size_t *left,
    struct report *report)
{
    enum outcome outcome = DONE;

    for (struct item *item = list; item && *left > 0 && outcome == DONE; item = item->next) {
        *left -= item->is_dirty;
        outcome = queue_save_item(queues, q, item, report);
    }
    return outcome;
}

static enum outcome
save_backup(struct queues *queues, struct queue *q, size_t *left, struct report *report)
{
    enum outcome outcome = DONE;
    struct sent *sent, *next;

    HASH_ITER(hh, q->sent, sent, next)
    {
        if (outcome == DONE && !sent->prunes_tree)
            outcome = queue_save_item(queues, q, sent->item, report);
    }
    if (outcome == DONE && q->walking)
        outcome = queue_save_item(queues, q, q->walking, report);
    if (outcome == DONE)
        outcome = save_list(queues, q, q->backing_off, left, report);
    if (outcome == DONE)
        outcome = save_list(queues, q, q->ready, left, report);
    return outcome;
}

enum outcome
queues_save(struct queues *queues, size_t limit, struct report *report)
{
    enum outcome outcome = DONE;

    for (unsigned i = 0; i < queues->backup_count && outcome == DONE; i++)
        outcome = save_backup(queues, &queues->of[i], &limit, report);
    return outcome;
}
