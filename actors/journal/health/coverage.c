/*
 * coverage - finds files that no backup has.
 *
 * With rules, every backup may be complete while some file has no copy. So these questions are about
 * files, not about backups:
 *
 *     the file is pending         the count of each backlog asks here for each row
 *     no backup gets the file     a search through the rows, in the order of their positions
 *
 * A change gives its row a new position. So a search continues where the last search has ended, and
 * reads each row once for each configuration.
 */

#include "actors/journal/journal_internal.h"

#include "base/names/object.h"

enum { RENAMES_MAX = 16 }; /* of one file, that a count follows back */

static bool
is_file(const struct catalog_row *row)
{
    return row->kind != MKDIR && row->kind != REMOVE;
}

/* ---- pending files ------------------------------------------------------------------------- */

/* True if the backup gets new rows without delay. */
static bool
is_following(const struct journal *self, unsigned b)
{
    return self->feeds[b].session.is_open && !limits_is_paused(self, b) &&
        !feed_is_filling(self, b);
}

/*
 * True if a rename has taken the file from a backup, and the backup `b` may lack that rename.
 * Released content stays on its old target.
 */
static bool
has_left_a_backup(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const uint64_t applied_seq = self->feeds[b].standing.complete_seq;
    char path[PATH_BYTES_MAX + 1];
    struct catalog_redirected redirected;
    uint64_t others, seq = row->seq + 1;

    if (catalog_renamed_seq(self->catalog) <= applied_seq)
        return false;
    others = conf_durable_receivers(self->conf) & ~rules_backups(self->conf, row->path, row->size);
    strcpy(path, row->path);
    for (unsigned renames = 0; others && renames < RENAMES_MAX; renames++) {
        if (!catalog_former_path(self->catalog, path, &seq) || seq <= applied_seq)
            return false;
        if (rules_backups(self->conf, path, row->size) & others)
            return !catalog_redirected_get(self->catalog, row->path, &redirected) ||
                !redirected.is_released;
    }
    return false;
}

/* True if a sync write of this file fails now, because too few of its backups are open. */
static bool
misses_quorum(const struct journal *self, const struct catalog_row *row)
{
    const uint64_t targets = rules_backups(self->conf, row->path, row->size);
    uint64_t open = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        open += (targets >> b & 1) && self->feeds[b].session.is_open;
    return open < rules_quorum(self->conf, targets);
}

static void
add_file(struct file_count *files, const char *path)
{
    if (files->count++ == 0)
        path_to_uri_or_path(path, files->example);
}

void
coverage_count(struct journal *self, unsigned b, const struct catalog_row *row)
{
    const uint64_t backups = conf_durable_receivers(self->conf);
    struct backlog *backlog = &self->feeds[b].backlog;
    bool is_on_its_way = false; /* to another backup */
    bool is_excused = false;    /* by the away_days of another backup */

    if (!is_file(row) || !(backups >> b & 1))
        return;
    if (self->conf->sync_type == SYNC_SYNC && !self->feeds[b].session.is_open)
        backlog->blocks_writes |= misses_quorum(self, row);
    for (unsigned other = 0; other < self->backup_count; other++) {
        if (other == b || !(backups >> other & 1) || feed_excludes(self, other, row))
            continue;
        if (!feed_lacks(self, other, row))
            return;
        is_on_its_way |= is_following(self, other);
        is_excused |= away_is_absent(self, other);
    }
    if (is_on_its_way && !is_following(self, b))
        return; /* the backup at work counts the file */
    if (!is_excused)
        add_file(&backlog->unprotected, row->path);
    if (has_left_a_backup(self, b, row))
        add_file(&backlog->moved, row->path);
}

/* ---- files that no backup gets ------------------------------------------------------------- */

struct search {
    struct journal *journal;
    bool wants_excluded; /* false: a file that the rules give to a backup */
    uint64_t *after;
    char *uri;
    uint64_t targets; /* of the file that was found, by the rules */
    bool is_found;
};

static bool
has_no_backup(const struct journal *self, const struct catalog_row *row)
{
    const uint64_t backups = conf_durable_receivers(self->conf);

    if (!is_file(row) || row->position <= self->lost_position)
        return false;
    for (unsigned b = 0; b < self->backup_count; b++)
        if ((backups >> b & 1) && !feed_excludes(self, b, row))
            return false;
    return !path_is_in_uploads(view_of(row->path));
}

static bool
search_row(void *context, const struct catalog_row *row)
{
    struct search *search = context;

    if (has_no_backup(search->journal, row)) {
        search->targets = rules_backups(search->journal->conf, row->path, row->size);
        search->is_found = search->wants_excluded == (search->targets == 0);
    }
    if (search->is_found)
        path_to_uri_or_path(row->path, search->uri);
    else
        *search->after = row->position;
    return !search->is_found;
}

/* True if a backup leaves older files out, and no backup gets all files. */
static bool
may_leave_out(const struct journal *self)
{
    const uint64_t backups = conf_durable_receivers(self->conf);
    bool has_older_files = false;

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!(backups >> b & 1))
            continue;
        if (self->feeds[b].standing.older_files > 0)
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

    if (self->health.coverage.epoch != self->epoch)
        self->health.coverage = (struct coverage){ .epoch = self->epoch };
    if (search->wants_excluded ? rules_may_exclude_everywhere(self->conf) : may_leave_out(self))
        catalog_outline_after(self->catalog, *search->after, search_row, search);
    return search->is_found;
}

bool
coverage_find_excluded(struct journal *self, char uri[URI_BYTES_MAX + 1])
{
    return search_rows(&(struct search){ .journal = self,
        .wants_excluded = true,
        .after = &self->health.coverage.excluded_after,
        .uri = uri });
}

bool
coverage_find_left_out(struct journal *self, char uri[URI_BYTES_MAX + 1], unsigned *backup)
{
    struct search search = { self, .after = &self->health.coverage.left_out_after, .uri = uri };

    if (search_rows(&search))
        *backup = (unsigned) __builtin_ctzll(search.targets);
    return search.is_found;
}
