/*
 * lost_rows - gives the verifier the primary's own knowledge about the past: the rows of the ledger
 * (actors/catalog/losses.h), and the retained versions (retained.h). actors/verifier/past/lost_rows.h
 * says what becomes of them.
 *
 * While versions are retained and no backup is up to date, a second copy's present rows count, too. A
 * page then *covers* its time if we know for each path what it had:
 *
 *     the path's present row or tombstone   it had at that time
 *     -----------------------------------   ---------------------------------------------
 *     is from that time, or earlier         this row
 *     is later                              a lost row that includes the time
 *     is later                              nothing, if its first row of all is later, too
 */
#include "actors/journal/feed/feed.h"

#include "actors/catalog/losses.h"
#include "actors/encryption/form.h"
#include "actors/journal/alarm/alarm.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/feed/retained_rules.h"
#include "actors/manifest/query.h"
#include "base/cleanup.h"

#include <stdio.h>

/* A page ends with the path at which it has looked at so many rows, or has grown so large. */
constexpr size_t PAGE_ROWS = 512;
constexpr size_t PAGE_BYTES = 128 << 10;

struct ledger_page {
    struct journal *journal;
    const struct history_query *query;
    struct bytes body;
    size_t rows;
    char path[PATH_BYTES_MAX + 1]; /* the page is complete up to this text */
    bool has_present_rows, covers;

    /* The path that is being added. */
    uint64_t from_seq, until_seq; /* of the retained versions to add next */
    bool has_versions, is_explained;
};

static struct message_lost_row
message_of(const struct catalog_row *row, uint64_t lost_ns)
{
    return (struct message_lost_row){ .path = view_of(row->path),
        .seq = row->seq,
        .changed_ns = row->changed_ns,
        .lost_ns = lost_ns,
        .kind = row_is_file(row) ? PUT : row->kind,
        .size = row_is_file(row) ? row->size : 0,
        .mode = row->mode,
        .mtime_ns = row->mtime_ns,
        .hash = content_hash_view(row->hash),
        .attributes = row->attributes,
        .is_version = true };
}

/* Return true if the primary has the content of this present row at its path. */
static bool
has_present_content(struct journal *self, const struct catalog_row *row)
{
    struct catalog_redirected file;

    return row_is_file(row) && !row->is_placeholder && !row->is_uncertain &&
        row->position > self->lost_position && content_hash_view(row->hash).length > 0 &&
        !(catalog_redirected_get(self->catalog, row->path, &file) && file.is_released);
}

/* ---- one path -------------------------------------------------------------------------------- */

static bool
is_asked_for(const struct history_query *query, const struct message_lost_row *m)
{
    if (query->rows == ROWS_AT_TIME)
        return m->changed_ns <= query->at_ns && query->at_ns < m->lost_ns;
    return m->changed_ns <= query->until_ns || !view_is(m->path, query->after);
}

static void
add_row(struct ledger_page *self, struct message_lost_row m)
{
    self->rows++;
    m.is_version &= is_asked_for(self->query, &m);
    self->is_explained |= m.is_version;
    if (m.is_version || m.is_awaited)
        message_append(&(struct message){ .tag = LOST_ROW, .lost_row = m }, &self->body);
}

static void
note_if_born_later(struct ledger_page *self, const struct catalog_row *row)
{
    self->is_explained |= row->seq > 0 && row->is_first && row->kind != REMOVE &&
        row->changed_ns > self->query->at_ns;
}

static bool
add_retained(void *context, const struct catalog_retained *version)
{
    struct ledger_page *self = context;
    struct message_lost_row m = message_of(&version->row, version->lost_ns);

    m.is_on_primary = true;
    self->has_versions = true;
    note_if_born_later(self, &version->row);
    if (self->from_seq <= m.seq && m.seq < self->until_seq)
        add_row(self, m);
    return true;
}

/* Add the path's retained versions before this seq, which keeps its rows in order. */
static void
add_retained_before(struct ledger_page *self, const char *path, uint64_t seq)
{
    self->until_seq = seq;
    if (!retained_is_empty(self->journal))
        catalog_retained_at(self->journal->catalog, path, add_retained, self);
    self->from_seq = seq + 1;
}

/*
 * A refilled loss tells the verifier nothing that the backups do not, and must not vouch for them:
 *
 *     1. A file is edited and then removed while the backup is away. It learns only of the removal.
 *     2. After a recovery, the ledger says that the old version lasted until that removal.
 *     3. The undo brings the old version back, and no longer says that there may have been a newer one.
 *
 * Test: a_refilled_ledger_hides_no_missed_edit, in alarm_recovery_story.py.
 */
static bool
add_loss(void *context, const struct catalog_loss *loss)
{
    struct ledger_page *self = context;
    struct message_lost_row m = message_of(&loss->row, loss->lost_ns);
    const bool is_retained = !retained_is_empty(self->journal) &&
        catalog_retained_has(self->journal->catalog, retained_name(&loss->row).text);

    add_retained_before(self, loss->row.path, m.seq);
    m.is_version = !loss->is_refilled;
    self->has_versions |= m.is_version;
    m.is_awaited = loss_is_awaited(loss);
    m.is_on_primary =
        is_retained || retained_find(self->journal, loss->row.hash, &(struct retained_source){});
    add_row(self, m);
    return true;
}

/* A list of changes gets the row that has ended our versions, which may be a tombstone. */
static void
add_present_row(struct ledger_page *self, const char *path)
{
    struct catalog_row row;
    const bool exists = catalog_row_get(self->journal->catalog, path, &row);
    struct message_lost_row m = message_of(&row, UINT64_MAX);

    m.is_on_primary = row.kind != REMOVE && !row.is_uncertain &&
        (row.kind == MKDIR || has_present_content(self->journal, &row));
    note_if_born_later(self, &row);
    if (row.is_uncertain)
        self->covers = false;
    else if (self->query->rows == ROWS_ALL ? self->has_versions && row.position > 0
                                           : m.is_on_primary)
        add_row(self, m);
    self->is_explained |= !exists && row.changed_ns <= self->query->at_ns;
}

static void
add_path(struct ledger_page *self, const char *path)
{
    if (!history_query_has(self->query, view_of(path)))
        return;
    self->from_seq = 0;
    self->has_versions = self->is_explained = false;
    catalog_losses_at(self->journal->catalog, path, add_loss, self);
    add_retained_before(self, path, UINT64_MAX);
    if (self->has_present_rows)
        add_present_row(self, path);
    self->covers &= self->is_explained || self->query->rows != ROWS_AT_TIME;
}

/* ---- a page ---------------------------------------------------------------------------------- */

static void
note_lower(void *lowest, const struct catalog_row *row)
{
    if (!*(char *) lowest || strcmp(row->path, lowest) < 0)
        snprintf(lowest, PATH_BYTES_MAX + 1, "%s", row->path);
}

static bool
note_first_loss(void *lowest, const struct catalog_loss *loss)
{
    note_lower(lowest, &loss->row);
    return false;
}

static bool
note_first_retained(void *lowest, const struct catalog_retained *version)
{
    note_lower(lowest, &version->row);
    return false;
}

/* Advance to the next path with any row. False: there is none. */
static bool
find_next_path(struct ledger_page *self)
{
    struct catalog *catalog = self->journal->catalog;
    const char *top = self->query->path;
    const char *after = strcmp(self->path, top) > 0 ? self->path : top;
    char next[PATH_BYTES_MAX + 1] = "";

    catalog_losses_below(catalog, top, after, note_first_loss, next);
    catalog_retained_below(catalog, top, after, note_first_retained, next);
    if (self->has_present_rows && self->query->rows == ROWS_AT_TIME)
        catalog_rows_with_tombstones(catalog, top, after, 1, note_lower, next);
    strcpy(self->path, next);
    return next[0];
}

/* Returns true if the page is full. */
static bool
pack_tree(struct ledger_page *self)
{
    snprintf(self->path, sizeof self->path, "%s", self->query->after);
    if (self->query->rows == ROWS_ALL) /* such a page may continue within a path */
        add_path(self, self->query->after);
    while (find_next_path(self)) {
        self->rows++;
        if (!history_query_skip_tree(self->query, self->path))
            add_path(self, self->path);
        if (self->rows >= PAGE_ROWS || self->body.length >= PAGE_BYTES)
            return true;
    }
    return false;
}

static bool
has_current_backup(struct journal *self)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if ((conf_durable_receivers(self->conf) >> b & 1) && feed_of(self, b)->session.is_open &&
            feed_is_idle(self, b) && !self->conf->backups[b].is_narrow)
            return true;
    return false;
}

static bool
counts_present_rows(struct journal *self, const char *path)
{
    return !retained_is_empty(self) && retained_covers_path(self, path) &&
        !has_current_backup(self);
}

/* Only a backup could know further versions of a path, or a time whose tombstones are gone. */
static bool
may_cover(struct journal *self, const struct history_query *query)
{
    if (query->rows != ROWS_AT_TIME)
        return conf_durable_receivers(self->conf) == 0;
    return query->at_ns >= catalog_forgotten_ns(self->catalog) &&
        query->at_ns >= journal_last_recovery_ns(self->catalog);
}

void
lost_rows_pack(struct journal *self, const struct message_list_past *m, struct bytes *body)
{
    AUTO_FREE char *path = view_dup(m->path);
    AUTO_FREE char *after = view_dup(m->after);
    const struct history_query query = history_query_of(m, path, after);
    struct ledger_page page = { .journal = self, .query = &query };

    if (strlen(query.after) > PATH_BYTES_MAX)
        return;
    folder_alarms_note_listing(self, query.at_ns);
    page.has_present_rows = query.rows != ROWS_LAST && counts_present_rows(self, path);
    page.covers = counts_present_rows(self, path) && may_cover(self, &query);
    if (query.scope == SCOPE_PATH)
        add_path(&page, path);
    else if (pack_tree(&page))
        message_append(&(struct message){ .tag = LOST_END, .lost_end.path = view_of(page.path) },
            &page.body);
    if (!retained_is_empty(self))
        message_append(&(struct message){ .tag = RETAINING,
                           .retaining = { .keep_days = RETAINED_DAYS, .covers = page.covers } },
            &page.body);
    bytes_add(body, bytes_view(&page.body));
    bytes_free(&page.body);
}

/* ---- a read ---------------------------------------------------------------------------------- */

struct version_search {
    uint64_t seq;
    struct catalog_row *row;
    bool is_found;
};

static bool
take_version(void *context, const struct catalog_retained *version)
{
    struct version_search *self = context;

    self->is_found = version->row.seq == self->seq;
    if (self->is_found) {
        *self->row = version->row;
        self->row->path = nullptr;
        self->row->attributes = view_of("");
    }
    return !self->is_found;
}

/*
 * Find our own row of the version, and its content. We look only for the hash in that row, because
 * the client's may be forged (actors/verifier/past/evidence.c).
 */
static bool
find_on_primary(struct journal *self, const struct item *wanted, struct catalog_row *row,
    struct retained_source *source)
{
    struct version_search search = { .seq = wanted->row.seq, .row = row };
    struct catalog_loss loss;

    catalog_retained_at(self->catalog, wanted->path, take_version, &search);
    if (search.is_found)
        return retained_find(self, row->hash, source);
    if (catalog_loss_get(self->catalog, wanted->path, wanted->row.seq, &loss)) {
        *row = loss.row;
        return retained_find(self, row->hash, source);
    }
    if (!catalog_row_get(self->catalog, wanted->path, row) || row->seq != wanted->row.seq ||
        !has_present_content(self, row) || !retained_covers_path(self, wanted->path))
        return false;
    *source = (struct retained_source){ .row = *row, .is_present = true };
    snprintf(source->owner, sizeof source->owner, "%s", wanted->path);
    return true;
}

void
on_past_read(void *arg, struct envelope *envelope)
{
    const struct message_read_past *m = &envelope_message(envelope)->read_past;
    struct journal *self = arg;
    struct view packed_row = m->row;
    struct item wanted = {};
    const bool has_row = item_next(&packed_row, &wanted);
    struct retained_source source = {};
    struct catalog_row row;
    struct catalog_loss loss;
    struct bytes packed = {};
    struct body body;

    if (has_row && catalog_loss_get(self->catalog, wanted.path, wanted.row.seq, &loss))
        message_append(
            &(struct message){ .tag = LOST_ROW, .lost_row = message_of(&loss.row, loss.lost_ns) },
            &packed);
    body_take(&body, &packed);
    if (has_row && m->backup.length == 0 && view_equal(wanted.row.path, m->path) &&
        !retained_is_empty(self) && find_on_primary(self, &wanted, &row, &source) &&
        form_recognizes(self->conf->keys, wanted.path, row.hash, wanted.row.hash))
        retained_read(self, &source, &row, envelope_make(envelope_message(envelope), &body));
    else
        host_post(self->host, "verifier", envelope_message(envelope), &body);
    item_fini(&wanted);
}
