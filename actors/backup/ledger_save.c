/*
 * The part of the ledger in the catalog. A row is a saved mark: a checkpoint saves marks, and marks
 * that do not fit in memory are "spilled" to rows.
 */

#include "actors/backup/ledger_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum { LOAD_ROWS = 1024 };

bool
ledger_is_full(struct ledger *ledger, struct backup *b)
{
    return b->has_rows || (b->count >= ledger->args.window_items && !ledger_make_room(ledger, b));
}

unsigned
ledger_by_state(unsigned kind)
{
    switch (kind) {
    case REMOVE_TREE: return LAG_PRUNE;
    case LAG_PRUNE:
    case LAG_TREE: return kind;
    default: return LAG_PATH;
    }
}

/* Marks use monotonic time, rows use wall-clock time. */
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
ledger_unspill(struct backup *b, uint64_t rows, uint64_t bytes)
{
    /* Rows of marks in flight are counted as marks, so stop at zero. */
    const uint64_t counted = rows < b->spilled ? rows : b->spilled;

    b->spilled -= counted;
    b->spilled_bytes -= bytes < b->spilled_bytes ? bytes : b->spilled_bytes;
    ledger_count_sleepers(b);
    return counted;
}

void
ledger_spill(struct ledger *ledger, struct backup *b, const struct promise *p, unsigned flagged)
{
    const unsigned kind = flagged & KIND_MASK;
    struct catalog_lag old,
        row = {
            .backup = b->id,
            .path = p->path,
            .seq = p->seq,
            .kind = ledger_by_state(kind),
            .removes = flagged & REMOVES,
            .compares = flagged & COMPARES,
            .mode = p->mode,
            .size = kind == PUT || kind == LAG_PATH ? p->size : 0,
            .since_ms = wall_of(clock_ms()),
            .reason = p->left_for ? p->left_for : "",
        };
    struct report report;

    if (catalog_lag_get(ledger->args.catalog, b->id, p->path, &old)) {
        b->superseded += ledger_unspill(b, 1, old.size);
        if (old.kind != LAG_PATH && row.kind != LAG_PRUNE)
            row.kind = LAG_TREE;
        row.removes = row.removes || (old.removes && (old.kind != LAG_PATH || kind != PUT));
        row.compares = row.compares && old.compares;
        if (kind == CHMOD || old.seq > p->seq)
            row.size = old.size;
        if (old.seq > p->seq) /* an older change has failed: the newer change stays pending */
            row.seq = old.seq;
    }
    if (catalog_lag_put(ledger->args.catalog, &row, &report) != DONE)
        return; /* the catalog is broken now; the next checkpoint reports the error */
    b->has_rows = true;
    b->promised++;
    b->spilled++;
    b->spilled_bytes += row.size;
    if (row.seq <= b->loaded_seq) { /* a row from a walk is older than the loaded rows */
        b->loaded_seq = row.seq;
        b->loaded_path[0] = '\0';
    }
}

void
ledger_unsave(struct ledger *ledger, struct backup *b, struct mark *mark)
{
    const char *paths[] = { mark->path, mark->kind == RENAME ? mark->to : NULL };

    for (int i = 0; i < 2 && mark->is_saved && paths[i]; i++) {
        struct catalog_lag row;

        if (catalog_lag_get(ledger->args.catalog, b->id, paths[i], &row) && row.seq <= mark->seq)
            catalog_lag_delete(ledger->args.catalog, b->id, paths[i]);
    }
    mark->is_saved = false;
}

struct loading {
    const struct ledger *ledger;
    struct backup *backup;
    uint64_t seen, loaded, bytes;
};

static uint64_t
due_of(const struct ledger *ledger, const struct catalog_lag *row)
{
    return monotonic_of(row->rest_until_ms, ledger->args.quarantine_ms);
}

static void
add_mark(struct loading *loading, const struct catalog_lag *row)
{
    struct backup *b = loading->backup;
    struct mark *mark;

    if (ledger_find(b, row->path))
        return; /* the mark in memory has priority */
    loading->loaded++;
    loading->bytes += row->size;
    mark = ledger_mark_new(b, row->path, ledger_by_state(row->kind), row->seq);
    mark->removes = row->removes;
    mark->compares = row->compares;
    mark->is_saved = true;
    mark->is_dirty = false;
    mark->mode = row->mode;
    mark->size = row->size;
    b->bytes += row->size;
    mark->since_ms = monotonic_of(row->since_ms, 0);
    mark->rounds = (uint16_t) row->failures;
    if (*row->reason == '/')
        mark->moved_to = memory_copy(row->reason, strlen(row->reason));
    if (row->rest_until_ms > 0) {
        mark->state = RESTING;
        mark->due_ms = due_of(loading->ledger, row);
        mark->is_dead = row->is_dead;
        mark->is_quarantined = !row->is_dead;
        mark->reason = memory_copy(row->reason, strlen(row->reason));
        b->dead += row->is_dead;
        b->quarantined += !row->is_dead;
    }
    ledger_enqueue(b, mark, false);
}

/* True if the backoff exceeds the maximum: the clock was set back after the row was saved. */
static bool
rests_too_long(const struct ledger *ledger, const struct catalog_lag *row)
{
    return row->rest_until_ms > wall_of(clock_ms() + ledger->args.quarantine_ms);
}

static void
load_row(void *context, const struct catalog_lag *row)
{
    struct loading *loading = context;
    struct backup *b = loading->backup;
    struct catalog_lag awake = *row;

    loading->seen++;
    b->loaded_seq = row->seq;
    snprintf(b->loaded_path, PATH_BYTES_MAX + 1, "%s", row->path);
    if (row->rest_until_ms > 0 && b->has_sleepers) {
        if (!rests_too_long(loading->ledger, row) &&
            ledger_sleeps_on(b, row, due_of(loading->ledger, row)))
            return;
        awake.rest_until_ms = 0;
    }
    add_mark(loading, &awake);
}

struct mark *
ledger_recall(struct ledger *ledger, struct backup *b, const char *path)
{
    struct loading loading = { .ledger = ledger, .backup = b };
    struct catalog_lag row;

    if ((b->has_rows || b->has_sleepers) &&
        catalog_lag_get(ledger->args.catalog, b->id, path, &row)) {
        add_mark(&loading, &row);
        b->promised -= ledger_unspill(b, loading.loaded, loading.bytes);
    }
    return ledger_find(b, path);
}

static uint64_t
room_of(const struct ledger *ledger, const struct backup *b)
{
    return ledger->args.window_items > b->count ? ledger->args.window_items - b->count : 0;
}

bool
ledger_may_load(const struct ledger *ledger, const struct backup *b)
{
    return (b->has_rows || b->is_waking) && b->queued <= ledger->args.window_items / 2 &&
        room_of(ledger, b) > 0;
}

void
ledger_load(struct ledger *ledger, struct backup *b)
{
    struct loading loading = { .ledger = ledger, .backup = b };
    uint64_t room;

    if (clock_ms() >= ledger_wake_ms(ledger, b))
        ledger_see_all(b);
    if ((b->has_rows || b->is_waking) && room_of(ledger, b) == 0)
        ledger_make_room(ledger, b);
    if (!ledger_may_load(ledger, b))
        return;
    room = room_of(ledger, b);
    catalog_lag_by_seq(ledger->args.catalog, b->id, b->loaded_seq, b->loaded_path,
        room < LOAD_ROWS ? room : LOAD_ROWS, load_row, &loading);
    b->promised -= ledger_unspill(b, loading.loaded, loading.bytes); /* already counted as rows */
    if (loading.seen > 0) {
        if (!b->queue && room_of(ledger, b) == 0) /* all marks rest; later rows may be ready */
            ledger_make_room(ledger, b);
        return;
    }
    b->has_rows = false;
    ledger_seen_all(b);
    if (!b->has_sleepers) {
        b->superseded += b->spilled; /* marks in memory have replaced these rows */
        b->spilled = b->spilled_bytes = 0;
    }
}

static enum outcome
save_row(struct ledger *ledger, struct backup *b, const struct mark *mark, const char *path,
    unsigned kind, struct report *report)
{
    const bool rests = mark->is_quarantined || mark->is_dead;
    /* A saved RENAME is done by state, so its source must wait for the target. */
    const char *moved_to =
        mark->kind == RENAME && strcmp(path, mark->path) == 0 ? mark->to : mark->moved_to;
    const char *reason = moved_to && (mark->is_held || !rests) ? moved_to : mark->reason;

    return catalog_lag_put(ledger->args.catalog,
        &(struct catalog_lag){
            .backup = b->id,
            .path = path,
            .seq = mark->seq,
            .kind = kind,
            .removes = mark->removes,
            .compares = mark->compares,
            .mode = mark->mode,
            .size = mark->size,
            .since_ms = wall_of(mark->since_ms),
            .failures = mark->rounds,
            .rest_until_ms = rests ? wall_of(mark->due_ms) : 0,
            .is_dead = mark->is_dead,
            .reason = reason ? reason : "",
        },
        report);
}

/* A newer mark of the path does not cover the paths below, so the tree stays pending. */
static void
cover_tree(struct mark *newest, const struct mark *tree)
{
    newest->is_dirty = newest->is_dirty || !newest->covers_tree || newest->removes != tree->removes;
    newest->covers_tree = true;
    newest->removes = newest->removes || tree->removes;
}

static enum outcome
cover_tree_in_row(struct ledger *ledger, struct catalog_lag *row, const struct mark *tree,
    struct report *report)
{
    if (row->kind == LAG_TREE && (row->removes || !tree->removes))
        return DONE;
    row->kind = LAG_TREE;
    row->removes = row->removes || tree->removes;
    return catalog_lag_put(ledger->args.catalog, row, report);
}

/*
 * Save the mark, unless a newer mark or row of the path owns the row. The mark in the index may
 * also be older and in flight. That mark deletes its own row at the end, so the later mark needs a
 * row that stays.
 */
static enum outcome
save_unless_newer(struct ledger *ledger, struct backup *b, const struct mark *mark,
    const char *path, unsigned kind, struct report *report)
{
    struct mark *newest = ledger_find(b, path);
    struct catalog_lag row;

    if (newest && newest != mark && newest->seq >= mark->seq) {
        if (kind != LAG_PATH)
            cover_tree(newest, mark);
        return DONE;
    }
    if (catalog_lag_get(ledger->args.catalog, b->id, path, &row) && row.seq > mark->seq)
        return kind != LAG_PATH ? cover_tree_in_row(ledger, &row, mark, report) : DONE;
    return save_row(ledger, b, mark, path, kind, report);
}

/* Save three paths: the source, the source after later renames, and the target. */
static enum outcome
save_rename(struct ledger *ledger, struct backup *b, const struct mark *mark, struct report *report)
{
    unsigned kind = mark->is_file ? LAG_PATH : LAG_TREE;
    char *from = ledger_by_now(b, mark, mark->path), *to = ledger_by_now(b, mark, mark->to);
    const char *paths[] = { mark->path, from, to };
    enum outcome outcome = DONE;

    for (int i = 0; i < 3 && outcome == DONE; i++)
        outcome = save_unless_newer(ledger, b, mark, paths[i],
            i == 2 && mark->covers_tree ? LAG_TREE : kind, report);
    free(from);
    free(to);
    return outcome;
}

/* The rows of the RENAME are saved, but newer marks may be about to replace these rows. */
static void
keep_rename(struct backup *b, const struct mark *mark)
{
    const char *paths[] = { mark->path, mark->to };
    const bool are_trees[] = { !mark->is_file, !mark->is_file || mark->covers_tree };

    for (int i = 0; i < 2; i++) {
        struct mark *newest = are_trees[i] ? ledger_find(b, paths[i]) : NULL;

        if (newest)
            cover_tree(newest, mark);
    }
}

enum outcome
ledger_save_mark(struct ledger *ledger, struct backup *b, struct mark *mark, struct report *report)
{
    enum outcome outcome;
    char *path;

    if (mark->kind == RENAME && !mark->is_dirty)
        keep_rename(b, mark);
    if (!mark->is_dirty || mark->is_disowned ||
        (mark->kind != RENAME && !mark->is_newest && !mark->is_detached))
        return DONE;
    path = ledger_by_now(b, mark, mark->path);
    outcome = mark->kind == RENAME
        ? save_rename(ledger, b, mark, report)
        : save_unless_newer(ledger, b, mark, path,
              mark->covers_tree ? LAG_TREE : ledger_by_state(mark->kind), report);
    free(path);
    if (outcome == DONE) {
        mark->is_saved = true;
        mark->is_dirty = false;
    }
    return outcome;
}

static enum outcome
save_list(struct ledger *ledger, struct backup *b, struct mark *list, size_t *left,
    struct report *report)
{
    enum outcome outcome = DONE;

    for (struct mark *mark = list; mark && *left > 0 && outcome == DONE; mark = mark->next) {
        *left -= mark->is_dirty;
        outcome = ledger_save_mark(ledger, b, mark, report);
    }
    return outcome;
}

static enum outcome
save_backup(struct ledger *ledger, struct backup *b, size_t *left, struct report *report)
{
    enum outcome outcome = DONE;
    struct sent *sent, *next;

    HASH_ITER(hh, b->sent, sent, next)
    {
        if (outcome == DONE && !sent->prunes_tree)
            outcome = ledger_save_mark(ledger, b, sent->mark, report);
    }
    if (outcome == DONE && b->walking)
        outcome = ledger_save_mark(ledger, b, b->walking, report);
    if (outcome == DONE)
        outcome = save_list(ledger, b, b->resting, left, report);
    if (outcome == DONE)
        outcome = save_list(ledger, b, b->queue, left, report);
    return outcome;
}

enum outcome
ledger_save(struct ledger *ledger, size_t limit, struct report *report)
{
    enum outcome outcome = DONE;

    for (unsigned i = 0; i < ledger->backup_count && outcome == DONE; i++)
        outcome = save_backup(ledger, &ledger->backups[i], &limit, report);
    return outcome;
}
