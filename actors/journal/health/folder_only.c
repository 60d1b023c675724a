/*
 * folder_only - counts the files that only a watched folder has, because the primary keeps a
 * placeholder, and no backup has got the content yet.
 *
 * Such a row is pending on all its backups, so we read only the rows after a cursor, and the failed ones.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/policy/rules.h"
#include "base/clock.h"

#include <string.h>
#include <sys/param.h>

struct search {
    struct journal *journal;
    const char *top;
    uint64_t cursor;
    unsigned backup; /* whose failed paths we visit */
    struct file_count *files;
};

/* Return a position up to which some backup has been through each row. */
static uint64_t
find_cursor(const struct journal *self)
{
    const uint64_t backups = conf_durable_receivers(self->conf);
    uint64_t lowest = backups ? UINT64_MAX : 0, complete = 0;

    for (unsigned b = 0; b < self->backup_count; b++) {
        const struct place_record *record = &feed_of(self, b)->record;

        if (!(backups >> b & 1))
            continue;
        lowest = MIN(lowest, record->cursor);
        if (!rules_has_excludes(self->conf, b) && record->older_files == 0)
            complete = MAX(complete, record->cursor);
    }
    return MAX(lowest, complete);
}

static bool
count_row(void *context, const struct catalog_row *row)
{
    const struct search *search = context;

    if (row->is_placeholder && row->position > search->journal->lost_position &&
        path_is_under(view_of(row->path), view_of(search->top)) &&
        feed_holders(search->journal, row) == 0 && search->files->count++ == 0)
        path_to_uri_or_path(row->path, search->files->example);
    return true;
}

/* A path that has failed on several backups counts for the first one. */
static bool
count_failed(void *context, const struct catalog_failed *failed)
{
    const struct search *search = context;
    struct journal *self = search->journal;
    struct catalog_failed other;
    struct catalog_row row;

    if (!catalog_row_get(self->catalog, failed->path, &row) || row.position > search->cursor ||
        feed_excludes(self, search->backup, &row))
        return true;
    for (unsigned b = 0; b < search->backup; b++)
        if (!feed_excludes(self, b, &row) &&
            catalog_failed_get(self->catalog, self->ids[b], row.path, &other))
            return true;
    return count_row(context, &row);
}

void
folder_count_only_copies(struct journal *self, const char *top, struct only_copies *found)
{
    struct search search = { self, top, find_cursor(self), .files = &found->files };
    const uint64_t began_ms = clock_ms();

    if (began_ms < found->valid_ms && search.cursor + COUNTED_ROWS < catalog_head(self->catalog))
        return;
    found->files.count = 0;
    catalog_brief_rows_after(self->catalog, search.cursor, count_row, &search);
    for (; search.backup < self->backup_count; search.backup++)
        if (feed_of(self, search.backup)->failed > 0)
            catalog_failed_each(self->catalog, self->ids[search.backup], top, count_failed,
                &search);
    found->valid_ms = began_ms + COUNT_SHARE * (clock_ms() - began_ms);
}
