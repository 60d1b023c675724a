#include "actors/verifier/past/lost_rows.h"

#include "base/cleanup.h"

#include <stdio.h>

constexpr size_t SEARCHES_MAX = 16; /* at once, for one listing */

/* ---- the rows ------------------------------------------------------------------------------- */

static struct message_item
row_of(const struct message_lost_row *m, bool is_version)
{
    return (struct message_item){ .path = m->path,
        .seq = m->seq,
        .changed_ns = m->changed_ns,
        .kind = is_version ? m->kind : (uint64_t) NO_ROW,
        .size = m->size,
        .mode = m->mode,
        .mtime_ns = m->mtime_ns,
        .hash = m->hash,
        .attributes = m->attributes,
        .previous_seq = UNKNOWN_SEQ };
}

void
lost_rows_init(struct lost_rows *self, struct view messages, bool are_versions)
{
    struct message_lost_row last = {};
    struct bytes rows = {};
    struct message message;

    *self = (struct lost_rows){};
    while (messages.length > 0 && message_next(&messages, &message)) {
        const struct message_lost_row *m = &message.lost_row;

        if (message.tag == LOST_END)
            self->end = view_dup(message.lost_end.path);
        if (message.tag == RETAINING && are_versions)
            self->retaining = message.retaining;
        if (message.tag != LOST_ROW)
            continue;
        struct lost_row lost = { row_of(m, are_versions && m->is_version),
            .is_awaited = m->is_awaited, .is_on_primary = m->is_on_primary };

        if (view_equal(last.path, m->path) && last.lost_ns == m->changed_ns)
            row_follow(&lost.row, last.seq, 0);
        bytes_add(&rows, (struct view){ (const char *) &lost, sizeof lost });
        last = *m;
    }
    self->at = (void *) rows.at;
    self->count = rows.length / sizeof *self->at;
}

void
lost_rows_fini(struct lost_rows *self)
{
    free(self->at);
    free(self->end);
}

bool
lost_rows_append_primary(const struct lost_rows *self, const struct history_query *query,
    struct bytes *body)
{
    if (self->retaining.keep_days == 0)
        return false;
    message_append(&(struct message){ .tag = PAST_BACKUP,
                       .past_backup = { .name = view_of("primary"),
                           .keep_days = self->retaining.keep_days,
                           .point_ns = self->retaining.covers ? query->at_ns : 0,
                           .covers = self->retaining.covers } },
        body);
    return true;
}

/* Return the index of the first row with this path, or with a later one. */
static size_t
first_from(const struct lost_rows *self, struct view path)
{
    size_t low = 0;

    for (size_t high = self->count; low < high;) {
        const size_t middle = (low + high) / 2;

        if (view_compare(self->at[middle].row.path, path) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool
has_path(const struct lost_rows *self, size_t index, struct view path)
{
    return index < self->count && view_equal(self->at[index].row.path, path);
}

bool
lost_rows_await(const struct lost_rows *self, struct view path)
{
    for (size_t i = first_from(self, path); has_path(self, i, path); i++)
        if (self->at[i].is_awaited)
            return true;
    return false;
}

struct lost_row *
lost_rows_find(const struct lost_rows *self, const struct message_item *row)
{
    for (size_t i = first_from(self, row->path); has_path(self, i, row->path); i++)
        if (row_is_live(row) && history_is_same_change(&self->at[i].row, row))
            return &self->at[i];
    return nullptr;
}

/* ---- their content -------------------------------------------------------------------------- */

struct locating {
    struct histories *histories;
    struct lost_row **rows;
    struct report *failures;
};

/* If the backup does not answer, `failure` gets the reason, unless it has an earlier one. */
static bool
has_copy(struct histories *histories, struct histories_backup *backup, struct fiber *fiber,
    const struct sought_content *content, struct report *failure)
{
    struct bytes question = {};
    struct bytes items = {};
    struct item item = {};
    struct report report;
    bool is_found = false;

    copies_question(histories->conf, backup->index, content, &question);
    if (histories_ask(backup, fiber, bytes_view(&question), &items, &report) == DONE) {
        for (struct view rest = bytes_view(&items); item_next(&rest, &item);)
            is_found |= copy_has(&item.copy, item.row.hash) || content->plain.size == 0;
    } else if (!failure->text[0]) {
        *failure = report;
    }
    bytes_free(&question);
    bytes_free(&items);
    return is_found;
}

static void
find_holders(struct fiber *fiber, size_t index, void *context)
{
    const struct locating *self = context;
    struct lost_row *lost = self->rows[index];
    AUTO_FREE char *path = view_dup(lost->row.path);
    struct sought_content content = { path,
        .plain = { .size = lost->row.size, .mtime_ns = lost->row.mtime_ns } };

    content_hash_from(content.plain.hash, lost->row.hash);
    for (size_t i = 0; i < self->histories->count && !fiber_is_cancelled(fiber); i++)
        if (has_copy(self->histories, &self->histories->backups[i], fiber, &content,
                &self->failures[i]))
            lost->holders |= UINT64_C(1) << i;
}

/* Note which rows a backup's page has, too. Only a list of changes tells about their content. */
static void
compare_page(struct lost_rows *self, const struct history_page *page, uint64_t backup_bit,
    const struct history_query *query)
{
    struct item item = {};

    for (struct view rest = bytes_view(&page->rows); item_next(&rest, &item);) {
        struct lost_row *lost = lost_rows_find(self, &item.row);

        if (lost)
            lost->is_known = true;
        if (lost && (query->rows != ROWS_ALL || item.row.state == ITEM_APPLIED))
            lost->holders |= backup_bit;
    }
}

bool
lost_rows_locate(struct lost_rows *self, struct histories *histories, struct fiber *fiber,
    const struct history_page *pages, const struct history_query *query, struct report *failures)
{
    AUTO_FREE struct lost_row **rows = memory_new((1 + self->count) * sizeof(struct lost_row *));
    const char *end = nullptr;
    size_t count = 0;

    for (size_t i = 0; i < histories->count && self->count > 0; i++) {
        compare_page(self, &pages[i], UINT64_C(1) << i, query);
        end = past_lower(end, pages[i].end);
    }
    for (struct lost_row *lost = self->at; lost != self->at + self->count; lost++)
        if (lost->row.kind == PUT && lost->row.hash.length > 0 && lost->holders == 0 &&
            (!lost->is_on_primary || query->rows == ROWS_ALL) &&
            (!end || view_compare(lost->row.path, view_of(end)) <= 0))
            rows[count++] = lost;
    return pool_for_each(host_pool(histories->host), fiber, count, SEARCHES_MAX, find_holders,
        &(struct locating){ histories, rows, failures });
}

static bool
is_available(const struct lost_row *lost)
{
    return lost->row.kind == MKDIR || lost->holders != 0 || lost->is_on_primary;
}

/* Let the merged page end where the lost rows end. */
static void
limit_page(const struct lost_rows *self, struct history_page *page)
{
    if (past_lower(page->end, self->end) == page->end)
        return;
    free(page->end);
    page->end = view_dup(view_of(self->end));
}

/* ---- one row for each path ------------------------------------------------------------------ */

struct overlay {
    const struct lost_rows *lost;
    const struct history_query *query;
    past_visitor *visit;
    void *context;
    size_t next;                      /* the first lost row whose path has not been visited */
    char visited[PATH_BYTES_MAX + 1]; /* the last path so far */
    bool is_full;
};

/* Pass the path's lost rows, and return the newest one that counts for this query, or nullptr. */
static const struct lost_row *
take_path(struct overlay *self, struct view path)
{
    const struct lost_row *newest = nullptr;

    for (; has_path(self->lost, self->next, path); self->next++) {
        const struct lost_row *lost = &self->lost->at[self->next];

        if (row_is_live(&lost->row) && (self->query->rows == ROWS_AT_TIME || is_available(lost)))
            newest = lost;
    }
    return newest;
}

/* Correct the backups' version of a path by its lost row, which may be nullptr. */
static struct past_version
corrected(struct past_version version, const struct lost_row *lost, enum history_rows rows)
{
    if (!lost || (version.row && version.row->seq > lost->row.seq))
        return version;
    if (version.row && history_is_same_change(version.row, &lost->row)) {
        version.has_gap &= rows != ROWS_AT_TIME;
        version.is_certain |= rows == ROWS_AT_TIME;
    } else if (!lost->is_known && is_available(lost)) {
        version = (struct past_version){ .row = &lost->row, .is_certain = true };
    } else if (!lost->is_known) {
        version.has_gap = true;
        version.is_certain = false;
    }
    return version;
}

/* Visit a path, whose lost rows are the next ones if it has any. False: the page is full. */
static bool
visit_corrected(struct overlay *self, const char *path, struct past_version version)
{
    const struct lost_row *lost = take_path(self, view_of(path));

    if (!lost && self->lost->retaining.covers)
        version = (struct past_version){};
    version = corrected(version, lost, self->query->rows);
    self->is_full = (version.row || version.has_gap) && !self->visit(self->context, path, &version);
    if (!self->is_full)
        snprintf(self->visited, sizeof self->visited, "%s", path);
    return !self->is_full;
}

/* Visit the paths of the lost rows before this index. No backup has listed them. */
static bool
visit_unlisted(struct overlay *self, size_t end)
{
    while (!self->is_full && self->next < end) {
        AUTO_FREE char *path = view_dup(self->lost->at[self->next].row.path);

        visit_corrected(self, path, (struct past_version){});
    }
    return !self->is_full;
}

static bool
visit_listed(void *context, const char *path, const struct past_version *version)
{
    struct overlay *self = context;

    return visit_unlisted(self, first_from(self->lost, view_of(path))) &&
        visit_corrected(self, path, *version);
}

bool
lost_rows_merge_pages(const struct lost_rows *lost, struct history_page *pages, size_t count,
    const struct history_query *query, past_visitor *visit, void *context,
    char after[static PATH_BYTES_MAX + 1])
{
    struct overlay self = { lost, query, visit, context, .next = 0 };

    limit_page(lost, &pages[0]);
    const bool has_more = past_merge_pages(pages, count, query, visit_listed, &self, after);
    size_t end = has_more ? first_from(lost, view_of(after)) : lost->count;

    while (has_path(lost, end, view_of(after)))
        end++;
    if (visit_unlisted(&self, end))
        return has_more;
    memcpy(after, self.visited, sizeof self.visited);
    return true;
}

/* ---- all changes ---------------------------------------------------------------------------- */

/* Pack the rows that no backup has as a backup would: by path, and then the newest first. */
static void
pack_changes(const struct lost_rows *self, struct bytes *rows)
{
    for (size_t first = 0, end = 0; first < self->count; first = end) {
        while (has_path(self, end, self->at[first].row.path))
            end++;
        for (size_t i = end; i-- > first;)
            if (self->at[i].row.kind != (uint64_t) NO_ROW && !self->at[i].is_known)
                item_pack(&(struct item){ .row = self->at[i].row }, rows);
    }
}

bool
lost_rows_merge_changes(const struct lost_rows *lost, struct history_page *pages, size_t count,
    const struct history_query *query, past_change_visitor *visit, void *context,
    struct past_position *next)
{
    limit_page(lost, &pages[0]);
    if (count < BACKUPS_MAX) /* or no bit is left for the primary */
        pack_changes(lost, &pages[count++].rows);
    return past_merge_changes(pages, count, query, visit, context, next);
}
