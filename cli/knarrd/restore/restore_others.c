/*
 * The named backup may lack the last changes, so a restore also reads every other backup.  The
 * change numbers in the markers say which backup is newer.  The time of a file never decides: a
 * client may have replaced a file by a file with an older time.
 *
 * The other backups follow the named backup, from the lowest number to the highest:
 *
 *     the other backup is    the primary lacks the file    the primary has another version
 *     newer                  copied                        copied
 *     as new                 copied                        doubt
 *     older                  doubt: probably removed       left out
 *
 * A doubt changes nothing.  The restore names the file and fails, and the operator decides.
 *
 * If the catalog or the configuration shows that the named backup lacks a file, the file comes from
 * any backup.
 *
 * A marker is renewed only every few seconds, so its number says nothing about a file with a later
 * time than the marker.  For such a file, the two backups count as equally new.
 */

#include "actors/policy/plan.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/restore/restore_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { NAMED_MAX = 10 }; /* doubtful files of one backup */

/* ---- the markers ----------------------------------------------------------------------------- */

static void
report_unseen(struct restore *self, const struct conf_backend *backup, const struct report *why)
{
    self->warnings++;
    fprintf(stderr,
        "knarrd: backup '%s' was not seen, and may have newer files: %s\n"
        "When '%s' is back: knarr restore %s --newer\n",
        backup->name, why->text, backup->name, backup->name);
}

/* Two histories fork if two servers have continued the same workspace. */
static enum outcome
check_history(const struct restore *self, const struct conf_backend *backup,
    const struct marker *marker, struct report *report)
{
    if (!marker->id[0])
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "there is nothing of '%s' at %.200s. Is its disk mounted?", backup->name,
            backup->place);
    if (strcmp(marker->workspace, self->found.workspace) != 0)
        return report_set(report, REFUSED, CAUSE_CONFIG, "%.200s belongs to another workspace",
            backup->place);
    if (!marker_includes(&self->history, marker) && !marker_includes(marker, &self->history))
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "another server wrote to '%s' than to '%s'", backup->name, self->backup->name);
    return DONE;
}

static void
insert(struct restore *self, struct restore_source source)
{
    size_t i = self->other_count++;

    for (; i > 0 && self->others[i - 1].seq > source.seq; i--)
        self->others[i] = self->others[i - 1];
    self->others[i] = source;
}

static void
look_at(struct restore *self, const struct conf_backend *backup)
{
    struct place place;
    struct report report;
    enum outcome outcome = restore_look(self->conf, backup, &place, &report);

    if (outcome == DONE && place_is_fleeting(place.marker.id))
        return;
    if (outcome == DONE)
        outcome = check_history(self, backup, &place.marker, &report);
    if (outcome != DONE) {
        report_unseen(self, backup, &report);
        return;
    }
    insert(self, (struct restore_source){ backup, place.marker.seq, place.marker.written_ns });
    if (!self->options->is_in_place && !marker_includes(&self->history, &place.marker))
        self->history = place.marker;
}

void
restore_look_at_others(struct restore *self)
{
    for (size_t i = 0; i < self->conf->backup_count; i++) {
        const struct conf_backend *backup = &self->conf->backups[i];

        if (backup != self->backup && backup->receives && place_is_kept(backup))
            look_at(self, backup);
    }
}

void
restore_name_better_others(struct restore *self)
{
    for (size_t i = 0; i < self->other_count; i++) {
        const char *name = self->others[i].backup->name;

        if (self->others[i].seq <= self->found.seq && backup_gets_all_files(self->backup))
            continue;
        self->warnings++;
        fprintf(stderr, "knarrd: '%s' may have files that '%s' lacks: knarr restore %s --newer\n",
            name, self->backup->name, name);
    }
}

/* ---- the catalog and the configuration ------------------------------------------------------- */

bool
restore_find_pending(const struct restore *self, const struct conf_backend *backup,
    const char *path, struct catalog_pending *pending_row)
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
restore_is_removed(const struct restore *self, const struct conf_backend *backup, const char *path)
{
    struct catalog_pending pending_row;

    return restore_find_pending(self, backup, path, &pending_row) && pending_row.removes;
}

static bool
is_held(const struct restore *self, const struct conf_backend *backup, const char *path)
{
    struct catalog_backup row;
    struct catalog_version version;

    return self->catalog && catalog_backup_find(self->catalog, backup->name, &row) &&
        catalog_is_held(self->catalog, row.id, path) &&
        !catalog_version_get(self->catalog, path, &version);
}

static bool
is_lacking(const struct restore *self, const struct conf_backend *backup, const char *path,
    uint64_t size)
{
    const unsigned number = (unsigned) (backup - self->conf->backups);
    struct catalog_pending pending_row;

    return plan_rule(self->conf, number, path, size) ||
        restore_find_pending(self, backup, path, &pending_row);
}

/* ---- one file -------------------------------------------------------------------------------- */

struct merge {
    struct restore *restore;
    const struct restore_source *source;
    uint64_t absent, different; /* doubts */
};

static bool
doubt(struct merge *merge, uint64_t *count, const char *path, const char *problem)
{
    char uri[URI_BYTES_MAX + 1];

    if (merge->absent + merge->different < NAMED_MAX)
        text_line(stderr, "knarrd: %s %s '%s'", path_to_uri(view_of(path), uri) ? uri : path,
            problem, merge->source->backup->name);
    ++*count;
    return false;
}

static bool
is_after_marker(const struct restore_source *source, const struct entry *entry)
{
    return entry->mtime_ns > source->marked_ns;
}

static bool
takes_absent(struct merge *merge, const char *path, const struct entry *entry)
{
    const struct restore *self = merge->restore;

    if (entry->is_directory)
        return merge->source->seq >= self->found.seq || !self->backup->has_history;
    if (restore_is_redirected(self, merge->source->backup, path, entry))
        return false;
    return merge->source->seq >= self->found.seq || is_after_marker(merge->source, entry) ||
        !self->backup->has_history || is_lacking(self, self->backup, path, entry->size) ||
        doubt(merge, &merge->absent, path, "is only on the older backup");
}

/* A place such as exFAT loses modes and exact times, so the restored file may only look different. */
static bool
is_on_named(const struct restore *self, const char *path, const struct entry *entry)
{
    const struct copier_side *named = &self->copier.listed;
    struct report untold;
    struct entry found;

    return backend_look(named->kind, named->backend, path, &found, &untold) == DONE &&
        !entry_difference(entry, &found);
}

/* Above 0: the source's version is newer than the restored version.  0: unknown. */
static int
compare_versions(const struct merge *merge, const struct entry *entry, const struct entry *restored)
{
    const struct restore_source *source = merge->source, *newest = &merge->restore->newest;
    const bool is_later = entry->mtime_ns > restored->mtime_ns;

    if (source->seq > newest->seq)
        return !is_later && is_after_marker(newest, restored) ? 0 : 1;
    if (source->seq < newest->seq)
        return is_later && is_after_marker(source, entry) ? 0 : -1;
    return 0;
}

static bool
takes_different(struct merge *merge, const char *path, const struct entry *entry,
    const struct entry *restored)
{
    const struct restore *self = merge->restore;
    const bool is_named_stale = is_lacking(self, self->backup, path, entry->size);
    const bool is_stale = is_lacking(self, merge->source->backup, path, entry->size);
    const int order = compare_versions(merge, entry, restored);

    if (is_on_named(self, path, entry))
        return false;
    if (is_stale != is_named_stale)
        return is_named_stale;
    if (order != 0 || strcmp(entry_difference(entry, restored), "mode") == 0)
        return order > 0;
    return doubt(merge, &merge->different, path, "may have a newer version on");
}

static bool
takes(void *context, const char *path, const struct entry *entry, const struct entry *restored)
{
    return restored ? takes_different(context, path, entry, restored)
                    : takes_absent(context, path, entry);
}

static bool
is_wanted(void *context, const char *path, const struct entry *entry)
{
    const struct merge *merge = context;

    (void) entry;
    return !restore_is_removed(merge->restore, merge->source->backup, path) &&
        !is_held(merge->restore, merge->source->backup, path);
}

/* ---- one backup ------------------------------------------------------------------------------ */

static void
print_merged(const struct merge *merge, const struct copier *copier)
{
    const char *named = merge->restore->backup->name, *name = merge->source->backup->name;

    if (copier->files > 0)
        printf("%" PRIu64 " file%s that '%s' lacked came from '%s'\n", copier->files,
            copier->files == 1 ? "" : "s", named, name);
    if (merge->source->seq > merge->restore->found.seq && !merge->restore->catalog)
        printf("'%s' has later changes than '%s'. If clients removed files in between, these are "
               "back, too\n",
            name, named);
    fflush(stdout);
    if (merge->absent > 0)
        fprintf(stderr,
            "knarrd: left out: %" PRIu64 " file%s of '%s'. Either a client removed them, or '%s' "
            "never got them. To get them back: knarr restore %s --missing\n",
            merge->absent, merge->absent == 1 ? "" : "s", name, named, name);
    if (merge->different > 0)
        fprintf(stderr,
            "knarrd: for %" PRIu64 " file%s, the markers do not show whether '%s' has the newer "
            "version. To take the versions with a later time: knarr restore %s --newer\n",
            merge->different, merge->different == 1 ? "" : "s", name, name);
}

static void
merge_from(struct restore *self, const struct restore_source *source)
{
    struct merge merge = { .restore = self, .source = source };
    struct copier copier = { .target = self->copier.target,
        .start = "/",
        .is_wanted = is_wanted,
        .takes = takes,
        .context = &merge };
    struct report report;
    enum outcome outcome = restore_open_source(self->conf, source->backup, &copier, &report);

    if (outcome == DONE)
        outcome = copier_run(&copier, &report);
    restore_close(&copier.source);
    restore_close(&copier.listed);
    print_merged(&merge, &copier);
    self->warnings += merge.absent + merge.different > 0;
    if (outcome == DONE)
        outcome = restore_check_copied(source->backup, &copier, &report);
    if (outcome != DONE) {
        self->warnings++;
        fprintf(stderr, "knarrd: %s\nTo try '%s' again: knarr restore %s --newer\n", report.text,
            source->backup->name, source->backup->name);
    } else if (source->seq > self->newest.seq && merge.different == 0) {
        self->newest = *source;
    }
}

void
restore_from_others(struct restore *self)
{
    for (size_t i = 0; i < self->other_count; i++)
        merge_from(self, &self->others[i]);
}
