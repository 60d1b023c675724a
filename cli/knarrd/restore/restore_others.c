/*
 * Copies the files of which another backup has a newer version:
 *
 *     a policy excludes the file from this backup
 *     a change had not reached this backup when the primary was lost; the catalog knows
 *
 * These files come first, so the backup's own version does not replace them.
 *
 * Without a catalog, the pending changes are unknown.  Then all backups of the last run are
 * compared after the copy, and a newer version replaces the restored file.
 */

#include "actors/policy/plan.h"
#include "actors/worker/remote.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/restore/restore_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct other {
    const struct restore *restore;
    const struct conf_backend *backup;
};

/* The nearest change in the catalog that is pending for the path at this backup. */
static bool
find_pending(const struct restore *self, const struct conf_backend *backup, const char *path,
    struct catalog_pending *pending_row)
{
    char at[PATH_BYTES_MAX + 1];
    struct catalog_backup row;

    if (!self->catalog || !catalog_backup_find(self->catalog, backup->name, &row))
        return false;
    snprintf(at, sizeof at, "%s", path);
    if (catalog_pending_get(self->catalog, row.id, at, pending_row))
        return true;
    while (at[1]) { /* a change of a whole tree above */
        at[path_parent(view_of(at)).length] = '\0';
        if (catalog_pending_get(self->catalog, row.id, at, pending_row) &&
            pending_row->kind != SYNC_PATH)
            return true;
    }
    return false;
}

bool
restore_is_removed(const struct restore *self, const char *path)
{
    struct catalog_pending pending_row;

    return find_pending(self, self->backup, path, &pending_row) && pending_row.removes;
}

static bool
is_lacking(const struct restore *self, const struct conf_backend *backup, const char *path,
    uint64_t size)
{
    const unsigned number = (unsigned) (backup - self->conf->backups);
    struct catalog_pending pending_row;

    return plan_rule(self->conf, number, path, size) ||
        find_pending(self, backup, path, &pending_row);
}

static bool
is_wanted(void *context, const char *path, const struct entry *entry)
{
    const struct other *other = context;
    const struct restore *self = other->restore;

    return !entry->is_directory && !restore_is_redirected(self, other->backup, path, entry) &&
        is_lacking(self, self->backup, path, entry->size) &&
        !is_lacking(self, other->backup, path, entry->size);
}

/* `copier` selects the files. */
static enum outcome
copy_from(const struct restore *self, const struct conf_backend *backup, struct copier *copier,
    struct report *report)
{
    enum outcome outcome = restore_open_source(self->conf, backup, copier, report);

    copier->target = self->copier.target;
    copier->start = "/";
    if (outcome == DONE)
        outcome = copier_run(copier, report);
    restore_close(&copier->source);
    restore_close(&copier->listed);
    if (copier->files > 0)
        printf("%" PRIu64 " file%s that '%s' lacked came from '%s'\n", copier->files,
            copier->files == 1 ? "" : "s", self->backup->name, backup->name);
    return outcome;
}

static bool
is_of_last_run(const struct restore *self, const struct marker *marker)
{
    const struct life *last = marker_last_life(&self->found), *other = marker_last_life(marker);

    return last && other && last->id == other->id;
}

static enum outcome
copy_lacking(const struct restore *self, const struct conf_backend *backup, bool is_after,
    struct report *report)
{
    struct other other = { self, backup };
    struct copier lacking = { .is_wanted = is_wanted, .context = &other };
    struct copier newer = { .takes_newer = true, .adds_none = true };
    struct place place;
    const enum outcome outcome = restore_look(self->conf, backup, &place, report);

    if (outcome != DONE || place.is_empty ||
        strcmp(place.marker.workspace, self->found.workspace) != 0 ||
        (is_after && !is_of_last_run(self, &place.marker)))
        return outcome;
    return copy_from(self, backup, is_after ? &newer : &lacking, report);
}

static bool
may_lack(const struct restore *self)
{
    uint64_t rows = 0, bytes;
    struct catalog_backup row;

    if (self->catalog && catalog_backup_find(self->catalog, self->backup->name, &row))
        catalog_pending_sum(self->catalog, row.id, &rows, &bytes);
    return rows > 0 || self->backup->excludes || (self->catalog && self->conf->redirects);
}

void
restore_from_others(const struct restore *self, bool is_after)
{
    const bool is_needed = is_after ? !self->catalog : may_lack(self);
    struct report report;

    for (size_t i = 0; i < self->conf->backup_count && is_needed; i++) {
        const struct conf_backend *backup = &self->conf->backups[i];

        if (backup == self->backup || !backup->receives || !place_is_kept(backup) ||
            copy_lacking(self, backup, is_after, &report) == DONE)
            continue;
        fprintf(stderr,
            "knarrd: '%s' may have files that '%s' lacks, but cannot be read: %s\n"
            "Get them before the server starts: knarr restore %s --newer\n",
            backup->name, self->backup->name, report.text, backup->name);
    }
}
