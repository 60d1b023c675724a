/*
 * folder_versions - finds files of a watched folder of which no backup keeps versions.
 *
 * The samples of the rules (rules_each_sample) stand for all files that the folder can ever have.
 *
 * A sample that every backup or the folder itself excludes proves nothing: whoever excludes "tmp"
 * may never have such a file. In that case we look for a real file among the rows. We also do so if a
 * backup with versions has "history": false, and so leaves the older files out.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/feed/feed.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "base/names/patterns.h"

#include <inttypes.h>
#include <stdio.h>

struct sampling {
    const struct journal *journal;
    struct version_gap *gap;
    const struct conf *conf;
    const struct conf_folder *folder;
};

static bool
is_excluded(const struct conf_folder *folder, const char *path)
{
    return patterns_exclude(folder->excludes, path + strlen(folder->target) + 1, false);
}

static void
try_sample(void *sampling, const char *path, uint64_t size)
{
    const struct sampling *self = sampling;
    struct version_gap *gap = self->gap;
    const uint64_t backups = rules_backups(self->conf, path, size);
    char above[64] = "";

    if (*gap->files || (backups & gap->keeping))
        return;
    gap->needs_search = backups == 0 || is_excluded(self->folder, path);
    if (gap->needs_search)
        return;
    if (size > 0)
        snprintf(above, sizeof above, " above %" PRIu64 " bytes", size - 1);
    gap->backups = backups;
    snprintf(gap->files, sizeof gap->files, "%.300s%s", path + strlen(self->folder->target) + 1,
        above);
}

static uint64_t
backups_of(const struct journal *self, const struct catalog_row *row)
{
    uint64_t set = conf_durable_receivers(self->conf);

    for (unsigned b = 0; b < self->backup_count; b++)
        if (feed_excludes(self, b, row))
            set &= ~(UINT64_C(1) << b);
    return set;
}

/* A change gives its row a new position, so the next search continues at the file that was found. */
static bool
try_row(void *context, const struct catalog_row *row)
{
    const struct sampling *self = context;
    struct version_gap *gap = self->gap;

    if (row_is_file(row) && path_is_under(view_of(row->path), view_of(self->folder->target))) {
        gap->backups = backups_of(self->journal, row);
        if (!(gap->backups & gap->keeping) && !is_excluded(self->folder, row->path)) {
            snprintf(gap->files, sizeof gap->files, "%.300s",
                row->path + strlen(self->folder->target) + 1);
            return false;
        }
    }
    gap->after = row->position;
    return true;
}

bool
version_gap_find(struct journal *self, const struct conf_folder *folder, struct version_gap *gap)
{
    struct sampling sampling = { self, gap, self->conf, .folder = folder };
    const uint64_t keeping = feeds_with_versions(self);

    if (conf_durable_receivers(self->conf) == 0) /* no_backup is a problem of its own */
        return false;
    if (!gap->is_sampled || gap->keeping != keeping) {
        *gap = (struct version_gap){ true, .keeping = keeping, .after = self->lost_position };
        for (unsigned b = 0; b < self->backup_count; b++)
            gap->needs_search |= (keeping >> b & 1) && !self->conf->backups[b].has_history;
        rules_each_sample(self->conf, folder->target, try_sample, &sampling);
    }
    if (gap->needs_search) {
        gap->files[0] = '\0';
        catalog_brief_rows_after(self->catalog, gap->after, try_row, &sampling);
    }
    return *gap->files;
}
