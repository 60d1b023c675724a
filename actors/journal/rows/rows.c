/*
 * rows - keeps the catalog's row of each path equal to the primary.
 *
 *     change          rows
 *     ------------    -----------------------------------------------------------------
 *     PUT, MKDIR      a new row, and a row for each new parent
 *     CHMOD           the mode and the metadata lines; with new attributes, also these and the time
 *     RENAME          each path gets a row with the old facts, and leaves a tombstone
 *     REMOVE, _TREE   tombstones
 *     refused         uncertain, until inspection.c has looked at the primary
 *
 * Only a write brings a new hash. So a rename of a damaged file does not make the damage right.
 *
 * Every change stamps the row of its path with its seq, and changes of overlapping paths end in
 * order. So a replay sees from that row whether the last checkpoint has caught a change.
 */

#include "actors/journal/rows/rows.h"

#include "actors/catalog/files.h"
#include "actors/journal/alarm/alarm.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/rows/findings.h"
#include "actors/journal/rows/folder_owners.h"
#include "actors/journal/rows/unverified.h"
#include "actors/policy/rules.h"
#include "base/clock.h"
#include "base/names/object.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

void
rows_load(struct journal *self)
{
    self->lost_position = catalog_number(self->catalog, LOST);
    catalog_hide_lost(self->catalog, self->lost_position);
    files_set_recovered(self->catalog, journal_last_recovery_ns(self->catalog));
}

struct fingerprint
row_fingerprint(const struct catalog_row *row)
{
    struct fingerprint fingerprint = { .size = row->size, .mtime_ns = row->mtime_ns };

    if (!row->is_uncertain)
        memcpy(fingerprint.hash, row->hash, sizeof row->hash);
    return fingerprint;
}

struct fingerprint
rows_fingerprint(struct journal *self, const char *path)
{
    struct catalog_row row = { .size = 0 };

    if (!journal_is_changing(self, path))
        catalog_row_get(self->catalog, path, &row);
    return row_fingerprint(&row);
}

/*
 * Read the row, and return true if the row is still at this position. Otherwise a client has
 * changed the path since, so the primary's file may not fit the older row.
 */
bool
rows_is_current(struct journal *self, const char *path, uint64_t position, struct catalog_row *row)
{
    catalog_row_get(self->catalog, path, row);
    return row->position == position && !row->is_uncertain && !journal_is_changing(self, path);
}

bool
rows_have(struct journal *self, const struct op *op)
{
    struct catalog_row row;

    catalog_row_get(self->catalog, op->path, &row);
    if (op->leader_row.is_from_leader) /* no checkpoint has a later change that is not awaited */
        return op->leader_row.is_awaited && op->leader_row.position > 0 &&
            row.position >= op->leader_row.position;
    return row.seq >= op->seq;
}

/* ---- changes ----------------------------------------------------------------------------- */

/* Write the row at a new position, with the seq of the change. */
static void
put(struct journal *self, const struct op *op, struct catalog_row row)
{
    row.seq = op->seq;
    row.position = 0;
    row.is_append = op->is_tail;
    row.changed_ns = op_changed_ns(op);
    catalog_row_put(self->catalog, &row);
}

/* Cut the last name off. False: the parent is the root, or is known to be a directory. */
static bool
find_new_parent(struct journal *self, char *path, struct catalog_row *row)
{
    path[path_parent(view_of(path)).length] = '\0';
    return path[1] &&
        !(catalog_row_get(self->catalog, path, row) && row->kind == MKDIR &&
            row->position > self->lost_position);
}

/*
 * Write the rows of new parents, and then the row. So a backup has the directory before the file.
 */
static void
put_with_parents(struct journal *self, const struct op *op, struct catalog_row row)
{
    char path[PATH_BYTES_MAX + 1];
    struct attributes attributes; /* the next read replaces the catalog's copy */
    struct catalog_row old;

    attributes_fill(&attributes, row.attributes);
    row.attributes = attributes_view(&attributes);
    for (strcpy(path, row.path); find_new_parent(self, path, &old);)
        ;
    for (const char *end = strchr(row.path + strlen(path) + (path[1] != '\0'), '/'); end;
         end = strchr(end + 1, '/')) {
        snprintf(path, sizeof path, "%.*s", (int) (end - row.path), row.path);
        catalog_row_get(self->catalog, path, &old);
        put(self, op,
            (struct catalog_row){ .path = path,
                .kind = MKDIR,
                .mode = PARENT_MODE,
                .attributes = rules_unknown_metadata(self->conf, path),
                .is_uncertain = old.is_uncertain });
    }
    put(self, op, row);
    if (row_lacks_hash(self, &row))
        inspection_soon(self);
}

void
rows_renew(struct journal *self, struct catalog_row row)
{
    put_with_parents(self, &(struct op){ .seq = row.seq }, row);
}

/*
 * Return the row of op->path after the change. Another program may have put a file without a row
 * there. The row may borrow `attributes`.
 */
static struct catalog_row
changed_row(struct journal *self, const struct op *op, struct attributes *attributes)
{
    const bool is_directory = op->kind == MKDIR || op->is_directory;
    const bool is_new = op->kind == PUT || op->kind == MKDIR;
    struct catalog_row row;

    op_decrypt_attributes(self, op, attributes);
    if (is_new || !catalog_row_get(self->catalog, op->path, &row) ||
        is_directory != (row.kind == MKDIR)) {
        row = (struct catalog_row){ .path = op->path,
            .size = op->size,
            .mtime_ns = op->mtime_ns,
            .mode = op->mode,
            .attributes = attributes_view(attributes),
            .is_placeholder = op->is_placeholder,
            .is_uncertain = !is_new && is_directory };
        memcpy(row.hash, op->hash, sizeof row.hash);
    }
    row.kind = is_directory ? MKDIR : op->kind;
    if (op->kind == CHMOD) {
        if (!op->sets_attributes)
            attributes_combine(attributes, row.attributes, attributes_view(attributes));
        row.mode = op->mode;
        row.attributes = attributes_view(attributes);
    }
    if (op->kind == RENAME && bucket_has_id(row.attributes))
        row.attributes = view_after(row.attributes, BUCKET_ID_BYTES);
    if (is_directory)
        row.mtime_ns = op->mtime_ns ? op->mtime_ns : clock_wall_ns();
    if (op->sets_attributes)
        row.mtime_ns = op->mtime_ns;
    if (row.is_uncertain)
        inspection_soon(self);
    return row;
}

/*
 * Return true if the change removes or moves the rows below its path. Rows below an empty directory
 * belong to files that a recovery has lost, and stay.
 */
static bool
takes_tree(const struct op *op)
{
    return op->kind == RENAME ? op->is_directory : op->kind == REMOVE_TREE && !op->only_if_empty;
}

/*
 * Complete the row of a released file from its record. A crash may have undone the work of
 * inspection.c, which needs the file.
 */
static void
complete_released(struct journal *self, const struct op *op)
{
    struct attributes attributes;
    struct catalog_row row;

    if (catalog_row_get(self->catalog, op->path, &row) && !row.is_uncertain &&
        content_hash_view(row.hash).length > 0)
        return;
    op_decrypt_attributes(self, op, &attributes);
    row = (struct catalog_row){ .path = op->path,
        .seq = row.is_uncertain ? op->seq : row.seq,
        .kind = PUT,
        .size = op->size,
        .mtime_ns = op->mtime_ns,
        .mode = op->mode,
        .attributes = attributes_view(&attributes) };
    memcpy(row.hash, op->hash, sizeof row.hash);
    rows_renew(self, row);
}

static void
note_dated(struct journal *self, const struct op *op)
{
    const bool removes = op->kind == REMOVE || op->kind == REMOVE_TREE;
    struct attributes attributes;
    struct catalog_row row;

    findings_follow(self, op);
    unverified_follow(self, op);
    folder_alarms_follow(self, op);
    folder_owners_follow_op(self, op);
    if (op->kind != RELEASE || op->leader_row.is_from_leader)
        self->newest_seq =
            MAX(self->newest_seq, op->leader_row.is_from_leader ? op->leader_row.seq : op->seq);
    if (op->leader_row.is_from_leader) {
        rows_note_from_leader(self, op);
        return;
    }
    if (op->kind == RELEASE) {
        complete_released(self, op);
        return;
    }
    if (!removes) {
        row = changed_row(self, op, &attributes);
        row.path = op->to ? op->to : op->path;
        put_with_parents(self, op, row);
        catalog_row_note_stored(self->catalog, row.path, op->stored_position);
    }
    if (op->kind == PUT && op->etag != 0)
        catalog_row_note_etag(self->catalog, op->path, op->etag);
    if (takes_tree(op))
        catalog_tree_remove(self->catalog,
            &(struct catalog_tree){ op->path, op->to, op->seq, op_changed_ns(op) });
    if (removes || op->kind == RENAME)
        put(self, op, (struct catalog_row){ .path = op->path, .kind = REMOVE });
    if (op->kind == RENAME)
        catalog_rename_put(self->catalog, op->path, op->to, op->seq);
}

/*
 * Read the clock only once, as a replay does. Otherwise a lost row would end a moment before its
 * successor begins, and a restore to just before a removal would find neither.
 *
 * Test: a_lost_row_lasts_until_the_next_change, in content_by_hash_story.py.
 */
void
rows_note(struct journal *self, const struct op *op)
{
    struct op dated = *op;

    dated.leader_row.changed_ns = op_changed_ns(op);
    note_dated(self, &dated);
}

/*
 * Give the row the new time of a file whose content is verified. `touch`, or a copy of the
 * workspace, changes times and no content. The new position tells the backups and the change feed.
 */
void
rows_note_touched(struct journal *self, const char *path, uint64_t seq, uint64_t mtime_ns)
{
    struct catalog_row row;

    if (catalog_row_get(self->catalog, path, &row) && row.seq == seq) {
        row.mtime_ns = mtime_ns;
        row.position = 0;
        catalog_row_put(self->catalog, &row);
    }
    journal_touch(self);
}

/* ---- uncertain rows ---------------------------------------------------------------------- */

void
rows_mark_uncertain(struct journal *self, const char *uncertain)
{
    char path[PATH_BYTES_MAX + 1];
    struct catalog_row row;

    catalog_row_get(self->catalog, strcpy(path, uncertain), &row);
    do {
        row.is_uncertain = true;
        catalog_row_put(self->catalog, &row);
    } while (find_new_parent(self, path, &row));
    inspection_soon(self);
}

/*
 * Mark the rows of a refused change as uncertain. Such a row takes the primary's state, even the
 * loss of a file, so mark as few rows as possible. On a disk, only the removal of a tree stops
 * halfway; other changes leave only parents.
 */
void
rows_note_refused(struct journal *self, const struct op *op)
{
    const bool is_atomic = op->kind != REMOVE_TREE && primary_is_atomic(self);
    const char *const paths[] = { op->path, op->to, NULL };
    struct catalog_row row;

    if (op->kind == RELEASE)
        return;
    inspection_note_refusal(self);
    for (const char *const *path = paths; *path; path++)
        if (!is_atomic || !catalog_row_get(self->catalog, *path, &row))
            rows_mark_uncertain(self, *path);
    if (!is_atomic && takes_tree(op))
        catalog_tree_mark_uncertain(self->catalog,
            &(struct catalog_tree){ .path = op->path, .to = op->to });
}

/*
 * Mark the row as uncertain if the next version has the same size and time. Otherwise a reader
 * could not tell the two versions apart.
 */
void
rows_expect(struct journal *self, const struct op *op)
{
    struct catalog_row row;

    if ((op->kind == PUT || op->kind == RENAME) &&
        catalog_row_get(self->catalog, op->to ? op->to : op->path, &row) && row.size == op->size &&
        row.mtime_ns == op->mtime_ns && memcmp(row.hash, op->hash, sizeof row.hash) != 0)
        rows_mark_uncertain(self, row.path);
}

/* ---- for `knarr config plan` -------------------------------------------------------------------- */

struct listed_rows {
    struct bytes entries;
    uint64_t count;
    char last[PATH_BYTES_MAX + 1];
};

static void
add_entry(void *context, const struct catalog_row *row)
{
    struct listed_rows *listed = context;

    strcpy(listed->last, row->path);
    listed->count++;
    message_append(&(struct message){ .tag = ENTRY,
                       .entry = { .is_directory = row->kind == MKDIR,
                           .size = row->size,
                           .name = view_of(row->path) } },
        &listed->entries);
}

void
on_list_rows(void *arg, struct envelope *envelope)
{
    enum { PAGE_ROWS = 200 };
    const struct message_list_catalog *m = &envelope_message(envelope)->list_catalog;
    struct listed_rows listed = { .count = 0 };
    struct journal *self = arg;
    struct body body;

    snprintf(listed.last, sizeof listed.last, "%.*s", VIEW(m->after));
    catalog_rows(self->catalog, "/", listed.last, PAGE_ROWS, add_entry, &listed);
    body_take(&body, &listed.entries);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE,
            .page_response = { .request = m->id,
                .count = listed.count,
                .more = listed.count == PAGE_ROWS,
                .next = view_of(listed.last) } },
        &body);
}
