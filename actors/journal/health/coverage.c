/*
 * coverage - finds files that no backup gets.
 *
 * With rules, every backup may be complete while some file has no copy. A search reads the rows in
 * the order of their positions. A change gives its row a new position. So a search continues where
 * the last search has ended, and reads each row once for each configuration.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "base/names/object.h"

enum gap {
    GAP_LEFT_OUT,  /* the rules give the file to a backup, which leaves older files out */
    GAP_EXCLUDED,  /* every backup excludes the file */
    GAP_UNGUARDED, /* likewise, and the primary has only a placeholder of it, but no folder */
};

struct search {
    struct journal *journal;
    enum gap gap;
    uint64_t *after;
    char *uri;
    uint64_t targets; /* of the file that was found, by the rules */
    bool is_found;
};

static bool
has_no_backup(const struct journal *self, const struct catalog_row *row)
{
    const uint64_t backups = conf_durable_receivers(self->conf);

    if (!row_is_file(row) || row->position <= self->lost_position)
        return false;
    for (unsigned b = 0; b < self->backup_count; b++)
        if ((backups >> b & 1) && !feed_excludes(self, b, row))
            return false;
    return !path_is_in_uploads(view_of(row->path));
}

static bool
is_in_gap(const struct search *search, const struct catalog_row *row)
{
    if (search->gap == GAP_LEFT_OUT)
        return search->targets != 0;
    if (search->gap == GAP_EXCLUDED)
        return search->targets == 0;
    return search->targets == 0 && row->is_placeholder &&
        !conf_folder_of(search->journal->conf, row->path);
}

static bool
search_row(void *context, const struct catalog_row *row)
{
    struct search *search = context;

    if (has_no_backup(search->journal, row)) {
        search->targets = rules_backups(search->journal->conf, row->path, row->size);
        search->is_found = is_in_gap(search, row);
    }
    if (search->is_found)
        path_to_uri_or_path(row->path, search->uri);
    else
        *search->after = row->position;
    return !search->is_found;
}

/* Return true if a backup leaves older files out, and no backup gets all files. */
static bool
may_leave_out(const struct journal *self)
{
    const uint64_t backups = conf_durable_receivers(self->conf);
    bool has_older_files = false;

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!(backups >> b & 1))
            continue;
        if (feed_of(self, b)->record.older_files > 0)
            has_older_files = true;
        else if (!rules_has_excludes(self->conf, b))
            return false;
    }
    return has_older_files;
}

static bool
search_rows(struct search *search)
{
    struct journal *self = search->journal;

    if (self->health->coverage.epoch != self->epoch)
        self->health->coverage = (struct coverage){ .epoch = self->epoch };
    if (search->gap == GAP_LEFT_OUT ? may_leave_out(self)
                                    : rules_may_exclude_everywhere(self->conf))
        catalog_brief_rows_after(self->catalog, *search->after, search_row, search);
    return search->is_found;
}

bool
coverage_find_excluded(struct journal *self, char uri[URI_BYTES_MAX + 1])
{
    return search_rows(&(struct search){ .journal = self,
        .gap = GAP_EXCLUDED,
        .after = &self->health->coverage.excluded_after,
        .uri = uri });
}

bool
coverage_find_unguarded(struct journal *self, char uri[URI_BYTES_MAX + 1])
{
    return search_rows(&(struct search){ .journal = self,
        .gap = GAP_UNGUARDED,
        .after = &self->health->coverage.unguarded_after,
        .uri = uri });
}

bool
coverage_find_left_out(struct journal *self, char uri[URI_BYTES_MAX + 1], unsigned *backup)
{
    struct search search = { self, GAP_LEFT_OUT, &self->health->coverage.left_out_after,
        .uri = uri };

    if (search_rows(&search))
        *backup = (unsigned) __builtin_ctzll(search.targets);
    return search.is_found;
}
