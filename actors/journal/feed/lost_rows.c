/*
 * lost_rows - gives the verifier the rows of the ledger (actors/catalog/losses.h) that a question
 * about the past concerns. actors/verifier/past/lost_rows.h says what becomes of them.
 */
#include "actors/journal/feed/feed.h"

#include "actors/catalog/losses.h"
#include "actors/journal/alarm/alarm.h"
#include "actors/manifest/query.h"
#include "base/cleanup.h"

#include <stdio.h>

/* A page ends with the path at which it has looked at so many rows, or has grown so large. */
constexpr size_t PAGE_ROWS = 512;
constexpr size_t PAGE_BYTES = 128 << 10;

struct ledger_page {
    const struct history_query *query;
    struct bytes *body;
    size_t rows;
    char path[PATH_BYTES_MAX + 1]; /* the page is complete up to this text */
    bool has_stopped;
};

static void
append_loss(const struct catalog_loss *loss, bool is_version, struct bytes *body)
{
    const struct catalog_row *row = &loss->row;

    message_append(&(struct message){ .tag = LOST_ROW,
                       .lost_row = { .path = view_of(row->path),
                           .seq = row->seq,
                           .changed_ns = row->changed_ns,
                           .lost_ns = loss->lost_ns,
                           .kind = row->kind == MKDIR ? MKDIR : PUT,
                           .size = row->kind == MKDIR ? 0 : row->size,
                           .mode = row->mode,
                           .mtime_ns = row->mtime_ns,
                           .hash = content_hash_view(row->hash),
                           .attributes = row->attributes,
                           .is_version = is_version,
                           .is_awaited = loss_is_awaited(loss) } },
        body);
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
is_asked_for(const struct history_query *query, const struct catalog_loss *loss)
{
    const uint64_t since_ns = loss->row.changed_ns;

    if (loss->is_refilled)
        return false;
    if (query->rows == ROWS_AT_TIME)
        return since_ns <= query->at_ns && query->at_ns < loss->lost_ns;
    return since_ns <= query->until_ns || strcmp(loss->row.path, query->after) != 0;
}

static bool
add_loss(void *context, const struct catalog_loss *loss)
{
    struct ledger_page *self = context;
    const bool is_version = is_asked_for(self->query, loss);

    if (history_query_has(self->query, view_of(loss->row.path)) &&
        (is_version || loss_is_awaited(loss)))
        append_loss(loss, is_version, self->body);
    return true;
}

static bool
is_full(const struct ledger_page *self)
{
    return self->rows >= PAGE_ROWS || (self->rows > 0 && self->body->length >= PAGE_BYTES);
}

/* Stop before a new path if the page is full, and in a subtree that the query omits. */
static bool
add_loss_below(void *context, const struct catalog_loss *loss)
{
    struct ledger_page *self = context;

    self->has_stopped = is_full(self) && strcmp(self->path, loss->row.path) != 0;
    if (self->has_stopped)
        return false;
    self->rows++;
    snprintf(self->path, sizeof self->path, "%s", loss->row.path);
    self->has_stopped = history_query_skip_tree(self->query, self->path);
    return !self->has_stopped && add_loss(self, loss);
}

static void
pack_tree(struct catalog *catalog, struct ledger_page *page)
{
    const struct history_query *query = page->query;

    snprintf(page->path, sizeof page->path, "%s", query->after);
    if (query->rows == ROWS_ALL) /* such a page may continue within a path */
        catalog_losses_at(catalog, query->after, add_loss, page);
    do {
        AUTO_FREE char *after = view_dup(view_of(page->path));

        page->has_stopped = false;
        catalog_losses_below(catalog, query->path, after, add_loss_below, page);
    } while (page->has_stopped && !is_full(page));
}

void
lost_rows_pack(struct journal *self, const struct message_list_past *m, struct bytes *body)
{
    AUTO_FREE char *path = view_dup(m->path);
    AUTO_FREE char *after = view_dup(m->after);
    const struct history_query query = history_query_of(m, path, after);
    struct bytes rows = {};
    struct ledger_page page = { .query = &query, .body = &rows };

    if (strlen(query.after) > PATH_BYTES_MAX)
        return;
    folder_alarms_note_listing(self, query.at_ns);
    if (query.scope == SCOPE_PATH)
        catalog_losses_at(self->catalog, path, add_loss, &page);
    else
        pack_tree(self->catalog, &page);
    if (page.has_stopped)
        message_append(&(struct message){ .tag = LOST_END, .lost_end.path = view_of(page.path) },
            &rows);
    bytes_add(body, bytes_view(&rows));
    bytes_free(&rows);
}

void
on_past_read(void *arg, struct envelope *envelope)
{
    const struct message_read_past *m = &envelope_message(envelope)->read_past;
    struct journal *self = arg;
    struct view row = m->row;
    struct item wanted = {};
    struct catalog_loss loss;
    struct bytes packed = {};
    struct body body;

    if (item_next(&row, &wanted) &&
        catalog_loss_get(self->catalog, wanted.path, wanted.row.seq, &loss))
        append_loss(&loss, /* is_version: */ true, &packed);
    item_fini(&wanted);
    body_take(&body, &packed);
    host_post(self->host, "verifier", envelope_message(envelope), &body);
}
