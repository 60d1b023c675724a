/*
 * catalog_rows - a row or a tombstone for each path. And the recent renames, which lead from a
 * row to the copy on a backup that lags.
 */

#include "actors/catalog/catalog_internal.h"

#include "base/clock.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* ---- totals and the digest --------------------------------------------------------------- */

/* Add a file to the digest, or remove the file. Without its key, the digest becomes unknown. */
static void
toggle_share(struct catalog *self, struct view path, uint64_t seq)
{
    if (self->digest_key != secrets_key_id(self->secrets))
        self->digest_key = 0;
    if (self->digest_key != 0)
        self->digest ^= secrets_share(self->secrets, path, seq);
}

static void
count_row(struct catalog *self, int (*column)(sqlite3 *, int, sqlite3_value **), int64_t sign)
{
    sqlite3_value *path, *seq, *kind, *size;

    if (column(self->db, 3, &kind) != SQLITE_OK || column(self->db, 4, &size) != SQLITE_OK ||
        sqlite3_value_int(kind) == MKDIR || sqlite3_value_int(kind) == REMOVE)
        return;
    self->totals.files += (uint64_t) sign;
    self->totals.bytes += (uint64_t) sign * (uint64_t) sqlite3_value_int64(size);
    if (self->digest_key != 0 && column(self->db, 0, &path) == SQLITE_OK &&
        column(self->db, 1, &seq) == SQLITE_OK)
        toggle_share(self,
            (struct view){ sqlite3_value_blob(path), (size_t) sqlite3_value_bytes(path) },
            (uint64_t) sqlite3_value_int64(seq));
}

/*
 * Update the totals and the digest. SQLite calls this function for each changed row. A trigger would double the
 * cost of a row.
 */
static void
count_change(void *self, sqlite3 *db, int operation, const char *schema, const char *table,
    sqlite3_int64 old_id, sqlite3_int64 new_id)
{
    (void) db, (void) old_id, (void) new_id;
    if (strcmp(table, "file") != 0 || strcmp(schema, "main") != 0) /* a VACUUM fills a copy */
        return;
    if (operation != SQLITE_INSERT)
        count_row(self, sqlite3_preupdate_old, -1);
    if (operation != SQLITE_DELETE)
        count_row(self, sqlite3_preupdate_new, 1);
}

struct catalog_totals
catalog_totals(const struct catalog *self)
{
    return self->totals;
}

static bool
add_share(void *catalog, const struct catalog_row *row)
{
    if (row->kind != MKDIR && row->kind != REMOVE)
        toggle_share(catalog, view_of(row->path), row->seq);
    return true;
}

void
catalog_renew_digest(struct catalog *self)
{
    self->digest = 0;
    self->digest_key = secrets_key_id(self->secrets);
    if (self->digest_key != 0)
        catalog_brief_rows_after(self, 0, add_share, self);
}

uint64_t
catalog_digest(const struct catalog *self)
{
    return self->digest;
}

/* ---- positions --------------------------------------------------------------------------- */

#define HEAD "head" /* numbers in the catalog */
#define COUNTER "counter"
#define FORGOTTEN "forgotten"
#define FORGOTTEN_NS "forgotten_ns"
#define FILES "files"
#define FILE_BYTES "file_bytes"
#define DIGEST "digest"
#define DIGEST_KEY "digest_key"
#define LOST_POSITIONS (UINT64_C(1) << 32) /* more than one transaction can use */

/*
 * Load the totals, the head and the counter. A backup may have seen rows that a crash or a snapshot
 * has undone. So the counter jumps.
 */
void
catalog_load_positions(struct catalog *self)
{
    sqlite3_stmt *statement = catalog_begin(self, RENAME_LAST);
    const uint64_t now_us = clock_wall_ns() / 1000;

    self->renamed_seq = catalog_step(statement) ? catalog_column_number(statement, 0) : 0;
    catalog_end_or_break(self, statement);
    self->totals.files = catalog_number(self, FILES);
    self->totals.bytes = catalog_number(self, FILE_BYTES);
    self->digest = catalog_number(self, DIGEST);
    self->digest_key = catalog_number(self, DIGEST_KEY);
    sqlite3_preupdate_hook(self->db, count_change, self);
    self->head = catalog_number(self, HEAD);
    self->counter = catalog_number(self, COUNTER) + LOST_POSITIONS;
    if (self->counter < now_us)
        self->counter = now_us;
}

void
catalog_save_positions(struct catalog *self)
{
    catalog_note_number(self, HEAD, self->head);
    catalog_note_number(self, COUNTER, self->counter);
    catalog_note_number(self, FILES, self->totals.files);
    catalog_note_number(self, FILE_BYTES, self->totals.bytes);
    catalog_note_number(self, DIGEST, self->digest);
    catalog_note_number(self, DIGEST_KEY, self->digest_key);
}

static uint64_t
step_counter(struct catalog *self, int64_t step)
{
    self->counter += (uint64_t) step;
    if (self->counter > self->head)
        self->head = self->counter;
    return self->counter;
}

void
catalog_step_counter(sqlite3_context *context, int count, sqlite3_value **values)
{
    assert(count == 1);
    sqlite3_result_int64(context,
        (int64_t) step_counter(sqlite3_user_data(context), sqlite3_value_int64(*values)));
}

uint64_t
catalog_head(const struct catalog *self)
{
    return self->head;
}

uint64_t
catalog_counter(const struct catalog *self)
{
    return self->counter;
}

void
catalog_set_counter(struct catalog *self, uint64_t counter)
{
    self->counter = counter;
}

void
catalog_reach(struct catalog *self, uint64_t position)
{
    self->head = position > self->head ? position : self->head;
    self->counter = position > self->counter ? position : self->counter;
}

/* ---- single rows ------------------------------------------------------------------------- */

static void
read_row(struct catalog *self, sqlite3_stmt *statement, const char *path, struct catalog_row *row)
{
    struct attributes hash;

    catalog_decrypt(self, catalog_column_bytes(statement, 8), &hash);
    catalog_decrypt(self, catalog_column_bytes(statement, 9), &self->attributes);
    *row = (struct catalog_row){
        .path = path,
        .seq = catalog_column_number(statement, 1),
        .changed_ns = catalog_column_number(statement, 2),
        .kind = (enum change_kind) catalog_column_number(statement, 3),
        .size = catalog_column_number(statement, 4),
        .mtime_ns = catalog_column_number(statement, 5),
        .mode = (uint32_t) catalog_column_number(statement, 6),
        .is_uncertain = catalog_column_number(statement, 7),
        .attributes = attributes_view(&self->attributes),
        .position = catalog_column_number(statement, 10),
        .is_append = catalog_column_number(statement, 11),
        .previous_seq = catalog_column_number(statement, 12),
        .is_first = sqlite3_column_type(statement, 12) == SQLITE_NULL,
        .object = { catalog_column_number(statement, 13), catalog_column_number(statement, 14) },
        .is_placeholder = catalog_column_number(statement, 15),
        .stored_position = catalog_column_number(statement, 16),
    };
    if (row->stored_position == 0)
        row->stored_position = row->position;
    content_hash_from(row->hash, attributes_view(&hash));
}

void
catalog_bind_secret(const struct catalog *self, sqlite3_stmt *statement, int index,
    struct view plain, struct attributes *stored)
{
    catalog_encrypt(self, plain, stored);
    if (stored->length > 0)
        sqlite3_bind_blob(statement, index, stored->bytes, (int) stored->length, SQLITE_STATIC);
}

void
catalog_row_put(struct catalog *self, const struct catalog_row *row)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_PUT);
    struct attributes hash, attributes;

    catalog_bind_path(statement, 1, row->path);
    catalog_bind_number(statement, 2, row->seq);
    catalog_bind_number(statement, 3, row->changed_ns);
    catalog_bind_number(statement, 4, row->kind);
    catalog_bind_number(statement, 5, row->size);
    catalog_bind_number(statement, 6, row->mtime_ns);
    catalog_bind_number(statement, 7, row->mode);
    catalog_bind_number(statement, 8, row->is_uncertain);
    catalog_bind_secret(self, statement, 9, content_hash_view(row->hash), &hash);
    catalog_bind_secret(self, statement, 10, row->attributes, &attributes);
    catalog_bind_number(statement, 11, row->position ? row->position : step_counter(self, 1));
    catalog_bind_number(statement, 12, row->is_append);
    catalog_bind_number(statement, 13, row->is_placeholder);
    catalog_run_or_break(self, statement);
}

void
catalog_row_note_etag(struct catalog *self, const char *path, uint64_t etag)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_NOTE_ETAG);

    catalog_bind_path(statement, 1, path);
    catalog_bind_number(statement, 2, etag);
    catalog_bind_number(statement, 3, clock_wall_ns() / 1000000000);
    catalog_run_or_break(self, statement);
}

void
catalog_row_note_stored(struct catalog *self, const char *path, uint64_t stored_position)
{
    if (stored_position == 0)
        return;
    sqlite3_stmt *statement = catalog_begin(self, FILE_NOTE_STORED);

    catalog_bind_path(statement, 1, path);
    catalog_bind_number(statement, 2, stored_position);
    catalog_run_or_break(self, statement);
}

void
catalog_forget_placeholders(struct catalog *self)
{
    catalog_run_or_break(self, catalog_begin(self, FILE_FORGET_PLACEHOLDERS));
}

void
catalog_row_note_previous(struct catalog *self, const char *path, uint64_t previous_seq)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_NOTE_PREVIOUS);

    catalog_bind_path(statement, 1, path);
    catalog_bind_number(statement, 2, previous_seq);
    catalog_run_or_break(self, statement);
}

void
catalog_row_delete(struct catalog *self, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_DELETE);

    catalog_bind_path(statement, 1, path);
    catalog_run_or_break(self, statement);
}

bool
catalog_row_get(struct catalog *self, const char *path, struct catalog_row *row)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_GET);

    *row = (struct catalog_row){ .path = path, .kind = REMOVE };
    catalog_bind_path(statement, 1, path);
    if (catalog_step(statement))
        read_row(self, statement, path, row);
    return catalog_end_or_break(self, statement) && row->kind != REMOVE;
}

/* ---- many rows --------------------------------------------------------------------------- */

static size_t
visit_rows(struct catalog *self, sqlite3_stmt *statement, size_t limit, catalog_visit *each,
    void *context)
{
    char path[PATH_BYTES_MAX + 1];
    struct catalog_row row;
    size_t count = 0;

    while (count < limit && catalog_step(statement)) {
        read_row(self, statement, catalog_column_path(statement, 0, path), &row);
        each(context, &row);
        count++;
    }
    catalog_end_or_break(self, statement);
    return count;
}

/* Visit the path itself, and then the rows below it. `which` is FILE_RANGE or FILE_RANGE_ALL. */
static size_t
visit_tree(struct catalog *self, enum statement which, const char *path, const char *after,
    size_t limit, catalog_visit *each, void *context)
{
    struct catalog_range range;
    struct catalog_row row;
    sqlite3_stmt *statement;
    size_t count = 0;

    if (limit > 0 && strcmp(path, after) > 0 &&
        (catalog_row_get(self, path, &row) || (which == FILE_RANGE_ALL && row.position > 0))) {
        each(context, &row);
        count++;
    }
    statement = catalog_begin(self, which);
    catalog_bind_below(statement, 1, &range, path, after);
    return count + visit_rows(self, statement, limit - count, each, context);
}

size_t
catalog_rows(struct catalog *self, const char *path, const char *after, size_t limit,
    catalog_visit *each, void *context)
{
    return visit_tree(self, FILE_RANGE, path, after, limit, each, context);
}

size_t
catalog_rows_with_tombstones(struct catalog *self, const char *path, const char *after,
    size_t limit, catalog_visit *each, void *context)
{
    return visit_tree(self, FILE_RANGE_ALL, path, after, limit, each, context);
}

size_t
catalog_rows_incomplete(struct catalog *self, const char *after, size_t limit, catalog_visit *each,
    void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_INCOMPLETE);

    sqlite3_bind_blob(statement, 1, after, (int) strlen(after), SQLITE_TRANSIENT);
    return visit_rows(self, statement, limit, each, context);
}

void
catalog_rows_after(struct catalog *self, uint64_t position, catalog_follow *each, void *context)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_AFTER);
    char path[PATH_BYTES_MAX + 1];
    struct catalog_row row;

    catalog_bind_number(statement, 1, position);
    for (bool goes_on = true; goes_on && catalog_step(statement); goes_on = each(context, &row))
        read_row(self, statement, catalog_column_path(statement, 0, path), &row);
    catalog_end_or_break(self, statement);
}

static void
visit_brief_rows(struct catalog *self, sqlite3_stmt *statement, uint64_t position,
    catalog_follow *each, void *context)
{
    char path[PATH_BYTES_MAX + 1];
    struct catalog_row row;

    catalog_bind_number(statement, 1, position);
    for (bool goes_on = true; goes_on && catalog_step(statement); goes_on = each(context, &row)) {
        catalog_unlock(self); /* a long count must not keep the other threads out */
        catalog_lock(self);
        row = (struct catalog_row){ .path = catalog_column_path(statement, 0, path),
            .position = catalog_column_number(statement, 1),
            .seq = catalog_column_number(statement, 2),
            .kind = (enum change_kind) catalog_column_number(statement, 3),
            .size = catalog_column_number(statement, 4),
            .mtime_ns = catalog_column_number(statement, 5),
            .is_placeholder = catalog_column_number(statement, 6) };
    }
    catalog_end_or_break(self, statement);
}

void
catalog_brief_rows_after(struct catalog *self, uint64_t position, catalog_follow *each,
    void *context)
{
    visit_brief_rows(self, catalog_begin(self, BRIEF_AFTER), position, each, context);
}

static void
visit_brief_rows_below(struct catalog *self, sqlite3_stmt *statement, const char *path,
    uint64_t position, catalog_follow *each, void *context)
{
    struct catalog_range range;

    catalog_bind_below(statement, 2, &range, path, "");
    visit_brief_rows(self, statement, position, each, context);
}

void
catalog_brief_rows_below(struct catalog *self, const char *path, uint64_t position,
    catalog_follow *each, void *context)
{
    visit_brief_rows_below(self, catalog_begin(self, BRIEF_BELOW), path, position, each, context);
}

void
catalog_brief_files_since(struct catalog *self, const char *path, uint64_t after_ns,
    catalog_follow *each, void *context)
{
    visit_brief_rows_below(self, catalog_begin(self, BRIEF_SINCE), path, after_ns, each, context);
}

void
catalog_tombstones(struct catalog *self, const char *below, catalog_follow *each, void *context)
{
    visit_brief_rows_below(self, catalog_begin(self, BRIEF_TOMBSTONES), below, 0, each, context);
}

bool
catalog_has_file_outside(struct catalog *self, const char *path, uint64_t first_ns,
    uint64_t last_ns)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_OUTSIDE);
    struct catalog_range range;
    bool is_found;

    catalog_bind_below(statement, 1, &range, path, "");
    catalog_bind_number(statement, 3, first_ns);
    catalog_bind_number(statement, 4, last_ns);
    is_found = catalog_step(statement);
    return catalog_end_or_break(self, statement) && is_found;
}

bool
catalog_has_uncertain(struct catalog *self)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_UNCERTAIN);
    const bool is_found = catalog_step(statement);

    return catalog_end_or_break(self, statement) && is_found;
}

static bool
finds_row_below(struct catalog *self, enum statement which, const char *path)
{
    sqlite3_stmt *statement = catalog_begin(self, which);
    struct catalog_range range;
    bool is_found;

    catalog_bind_below(statement, 1, &range, path, "");
    is_found = catalog_step(statement);
    return catalog_end_or_break(self, statement) && is_found;
}

bool
catalog_has_uncertain_below(struct catalog *self, const char *path)
{
    return finds_row_below(self, FILE_UNCERTAIN_BELOW, path);
}

bool
catalog_has_certain_below(struct catalog *self, const char *path)
{
    return finds_row_below(self, FILE_CERTAIN, path);
}

uint64_t
catalog_tree_size(struct catalog *self, const char *path, size_t *longest)
{
    sqlite3_stmt *statement = catalog_begin(self, FILE_SIZE);
    struct catalog_range range;
    uint64_t count;

    catalog_bind_below(statement, 1, &range, path, "");
    count = catalog_step(statement) ? catalog_column_number(statement, 0) : 0;
    *longest = count > 0 ? (size_t) catalog_column_number(statement, 1) : 0;
    catalog_end_or_break(self, statement);
    return count;
}

/* Return the last path of the batch that follows `after`; NULL at the end of the tree. */
static char *
find_batch_end(struct catalog *self, const char *tree, const char *after)
{
    sqlite3_stmt *statement = catalog_begin(self, BATCH_END);
    struct catalog_range range;
    char *last = NULL;

    catalog_bind_below(statement, 1, &range, tree, "");
    catalog_bind_path(statement, 1, after);
    if (catalog_step(statement) && catalog_column_bytes(statement, 0).length > 0)
        last = view_dup(catalog_column_bytes(statement, 0));
    catalog_end_or_break(self, statement);
    return last;
}

/*
 * Run a statement on the rows after `after`, up to `last`. SQLite ignores the parameters that a
 * statement does not have.
 */
static void
run_batch(struct catalog *self, enum statement which, const struct catalog_tree *tree,
    const char *after, const char *last)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_path(statement, 1, after);
    catalog_bind_path(statement, 2, last);
    catalog_bind_number(statement, 3, tree->seq);
    catalog_bind_number(statement, 4, tree->changed_ns);
    catalog_bind_path(statement, 5, tree->to ? tree->to : "");
    catalog_bind_number(statement, 6, strlen(tree->path) + 1); /* 1-based position of the slash */
    catalog_bind_number(statement, 7, self->sharing.lost_position);
    catalog_run_or_break(self, statement);
}

/*
 * Run the statement batch by batch. A single statement would keep all its rows and all changed
 * pages in memory.
 */
void
catalog_run_batches(struct catalog *self, enum statement which, const struct catalog_tree *tree)
{
    char *after = memory_print("%s/", tree->path[1] ? tree->path : "");

    while (after) {
        char *last = find_batch_end(self, tree->path, after);

        if (last)
            run_batch(self, which, tree, after, last);
        free(after);
        after = last;
    }
}

/*
 * Move or remove a tree. The tombstones get their positions backwards, so a backup empties a
 * directory first.
 */
void
catalog_tree_remove(struct catalog *self, const struct catalog_tree *tree)
{
    uint64_t end;
    size_t longest;

    if (tree->to)
        catalog_run_batches(self, BATCH_COPY, tree);
    end = self->counter + catalog_tree_size(self, tree->path, &longest);
    self->counter = end + 1;
    catalog_run_batches(self, BATCH_REMOVE, tree);
    self->counter = end;
}

void
catalog_tree_mark_uncertain(struct catalog *self, const struct catalog_tree *tree)
{
    if (tree->to)
        catalog_run_batches(self, BATCH_UNCERTAIN_MOVED, tree);
    catalog_run_batches(self, BATCH_UNCERTAIN, tree);
}

void
catalog_rows_clear(struct catalog *self, uint64_t cursor)
{
    sqlite3_stmt *statement;

    catalog_run_or_break(self, catalog_begin(self, FILE_CLEAR));
    catalog_note_number(self, FORGOTTEN_NS, 0);
    statement = catalog_begin(self, FILE_UNHASH);
    catalog_bind_number(statement, 1, cursor);
    catalog_run_or_break(self, statement);
}

/* ---- the past ---------------------------------------------------------------------------- */

void
catalog_rename_put(struct catalog *self, const char *source, const char *target, uint64_t seq)
{
    sqlite3_stmt *statement = catalog_begin(self, RENAME_PUT);

    catalog_bind_number(statement, 1, seq);
    catalog_bind_path(statement, 2, source);
    catalog_bind_path(statement, 3, target);
    catalog_bind_number(statement, 4, self->head);
    if (seq > self->renamed_seq)
        self->renamed_seq = seq;
    catalog_run_or_break(self, statement);
}

uint64_t
catalog_renamed_seq(const struct catalog *self)
{
    return self->renamed_seq;
}

bool
catalog_former_path(struct catalog *self, char path[PATH_BYTES_MAX + 1], uint64_t *seq)
{
    char former[2 * PATH_BYTES_MAX + 1];
    uint64_t newest = 0;

    for (struct view target = view_of(path); target.length > 1; target = path_parent(target)) {
        sqlite3_stmt *statement = catalog_begin(self, RENAME_FIND);

        sqlite3_bind_blob(statement, 1, target.at, (int) target.length, SQLITE_STATIC);
        catalog_bind_number(statement, 2, *seq);
        if (catalog_step(statement) && catalog_column_number(statement, 0) > newest) {
            newest = catalog_column_number(statement, 0);
            catalog_column_path(statement, 1, former);
            strcat(former, path + target.length);
        }
        catalog_end_or_break(self, statement);
    }
    if (newest == 0 || strlen(former) > PATH_BYTES_MAX)
        return false;
    strcpy(path, former);
    *seq = newest;
    return true;
}

bool
catalog_was_moved(struct catalog *self, const char *path, uint64_t seq)
{
    struct view source = view_of(path);
    bool is_found = false;

    for (; self->renamed_seq > seq && source.length > 1 && !is_found;
         source = path_parent(source)) {
        sqlite3_stmt *statement = catalog_begin(self, RENAME_FROM);

        sqlite3_bind_blob(statement, 1, source.at, (int) source.length, SQLITE_STATIC);
        catalog_bind_number(statement, 2, seq);
        is_found = catalog_step(statement);
        catalog_end_or_break(self, statement);
    }
    return is_found;
}

/* ---- forgetting -------------------------------------------------------------------------- */

enum { SWEEP_BATCHES = 32 }; /* of 256 tombstones, in one catalog_forget_some() */

struct sweep {
    uint64_t after, until; /* the positions that are left */
    uint64_t highest;      /* of a dropped tombstone; or 0 */
    uint64_t latest_ns;    /* likewise */
};

static sqlite3_stmt *
begin_between(struct catalog *self, enum statement which, uint64_t after, uint64_t until)
{
    sqlite3_stmt *statement = catalog_begin(self, which);

    catalog_bind_number(statement, 1, after);
    catalog_bind_number(statement, 2, until);
    return statement;
}

/*
 * Go over the next batch of tombstones. Those that stay count, too, so that no batch has to step
 * over all the failed paths.
 */
static void
sweep_batch(struct catalog *self, struct sweep *sweep)
{
    sqlite3_stmt *statement = begin_between(self, TOMBSTONES_END, sweep->after, sweep->until);
    const uint64_t end =
        catalog_step(statement) ? catalog_column_number(statement, 0) : sweep->until;

    catalog_end_or_break(self, statement);
    statement = begin_between(self, TOMBSTONES_DROP, sweep->after, end);
    while (!self->is_broken && catalog_step(statement)) {
        sweep->highest = MAX(sweep->highest, catalog_column_number(statement, 0));
        sweep->latest_ns = MAX(sweep->latest_ns, catalog_column_number(statement, 1));
    }
    catalog_end_or_break(self, statement);
    sweep->after = end;
}

/* Drop the tombstones of so many batches, and the renames among them. */
static struct sweep
forget(struct catalog *self, uint64_t after, uint64_t until, size_t batches)
{
    struct sweep sweep = { after, until, .highest = 0 };

    for (size_t i = 0; i < batches && sweep.after < until; i++)
        sweep_batch(self, &sweep);
    catalog_run_or_break(self, begin_between(self, RENAMES_DROP, after, sweep.after));
    catalog_note_number(self, FORGOTTEN, MAX(catalog_forgotten(self), sweep.highest));
    catalog_note_forgotten_ns(self, sweep.latest_ns);
    return sweep;
}

uint64_t
catalog_forgotten_ns(struct catalog *self)
{
    return catalog_number(self, FORGOTTEN_NS);
}

void
catalog_note_forgotten_ns(struct catalog *self, uint64_t at_ns)
{
    if (at_ns > catalog_forgotten_ns(self))
        catalog_note_number(self, FORGOTTEN_NS, at_ns);
}

uint64_t
catalog_forgotten(struct catalog *self)
{
    return catalog_number(self, FORGOTTEN);
}

void
catalog_forget_passed(struct catalog *self, uint64_t position)
{
    forget(self, 0, position, SIZE_MAX);
}

bool
catalog_forget_some(struct catalog *self, uint64_t position)
{
    const uint64_t after = self->swept;
    const struct sweep sweep = forget(self, after, position, SWEEP_BATCHES);

    self->swept = sweep.after < position ? sweep.after : 0;
    return sweep.highest > 0 && (after > 0 || self->swept > 0);
}
