/*
 * The named backup may lack the last changes, so a restore also reads every other backup.  The
 * change numbers in the markers say which backup is newer.  The time of a file never decides: a
 * client may have replaced a file by a file with an older time.
 *
 * A backup *covers* another backup if it has every change up to the other's highest change.  The
 * highest change alone proves nothing: a small change may have overtaken a large change.
 *
 * The other backups follow the named backup, from the oldest to the newest:
 *
 *     the other backup              the primary lacks the file    the primary has another version
 *     covers the restored backup    copied                        copied
 *     is covered by that backup     left out: it was removed      left out
 *     both, or neither              copied                        doubt
 *
 * A doubt changes nothing.  The restore names the file and fails, and the operator decides.  A
 * surviving catalog settles a doubt if the file was pending on only one of the two backups.  If the
 * configuration keeps a file from the named backup, the file comes from any backup.
 *
 * A marker is renewed only every few seconds, so its numbers say nothing about a file with a later
 * time than the marker.  For such a file, neither backup covers the other.
 */

#include "actors/journal/journal.h"
#include "actors/policy/plan.h"
#include "actors/server/places/identity.h"
#include "backends/shorthand.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/uri.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/restore/restore_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { NAMED_MAX = 10 }; /* files of one backup, for each reason */

/* ---- the markers ----------------------------------------------------------------------------- */

struct restore_source
restore_source_of(const struct conf_backend *backup, const struct marker *marker)
{
    const uint64_t seq = marker->seq > marker->complete ? marker->seq : marker->complete;

    return (struct restore_source){ backup, seq, marker->complete, marker->written_ns };
}

/* True if `one` covers `other`, and `other` does not cover `one`. */
static bool
is_newer(const struct restore_source *one, const struct restore_source *other)
{
    return one->complete >= other->seq && other->complete < one->seq;
}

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

    for (; i > 0 && self->others[i - 1].complete > source.complete; i--)
        self->others[i] = self->others[i - 1];
    self->others[i] = source;
}

static void
look_at(struct restore *self, const struct conf_backend *backup)
{
    struct place place;
    struct report report;
    enum outcome outcome = restore_look(self->conf, backup, &place, &report);

    if (outcome == DONE)
        outcome = check_history(self, backup, &place.marker, &report);
    if (outcome != DONE) {
        report_unseen(self, backup, &report);
        return;
    }
    insert(self, restore_source_of(backup, &place.marker));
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

        if (self->others[i].seq <= self->named.complete && backup_gets_all_files(self->backup))
            continue;
        self->warnings++;
        fprintf(stderr, "knarrd: '%s' may have files that '%s' lacks: knarr restore %s --newer\n",
            name, self->backup->name, name);
    }
}

/* ---- the catalog and the configuration ------------------------------------------------------- */

bool
restore_is_removed(const struct restore *self, const struct conf_backend *backup, const char *path)
{
    struct catalog_row row;

    return self->trusts_removals && self->catalog &&
        journal_is_pending(self->catalog, backup->name, path, &row) && row.kind == REMOVE;
}

/* True if the backup had every change at the catalog's last checkpoint. */
static bool
was_current(const struct restore *self, const struct restore_source *source)
{
    uint64_t rows = 1;
    struct catalog_backup row;

    if (catalog_backup_find(self->catalog, source->backup->name, &row))
        rows = journal_count_pending(self->catalog, row.id);
    return rows == 0 || source->complete >= catalog_checkpoint_seq(self->catalog);
}

/*
 * A pending removal may be half of a rename, so the old file stays away only if another backup brings
 * the new file.  After a crash, the catalog may not know that a client has written the path again.
 */
void
restore_weigh_pending(struct restore *self)
{
    bool has_current, has_substitute = false;

    if (!self->catalog)
        return;
    has_current = was_current(self, &self->named);
    for (size_t i = 0; i < self->other_count; i++)
        if (was_current(self, &self->others[i])) {
            has_current = true;
            has_substitute |= backup_gets_all_files(self->others[i].backup);
        }
    self->trusts_removals =
        has_substitute && self->known.last_seq == catalog_checkpoint_seq(self->catalog);
    if (has_current)
        return;
    self->warnings++;
    fputs(
        "knarrd: no backup that answers had all changes when the primary was lost. The last files "
        "may be missing, and renamed or removed files may be back\n",
        stderr);
}

static bool
is_held(const struct restore *self, const struct conf_backend *backup, const char *path)
{
    struct catalog_backup row;
    struct catalog_row version;

    return self->catalog && catalog_backup_find(self->catalog, backup->name, &row) &&
        catalog_finding_at(self->catalog, row.id, path) != FINDING_KINDS &&
        !catalog_row_get(self->catalog, path, &version);
}

static bool
is_excluded(const struct restore *self, const struct conf_backend *backup, const char *path,
    uint64_t size)
{
    return plan_rule(self->conf, (unsigned) (backup - self->conf->backups), path, size) != NULL;
}

static bool
is_pending(const struct restore *self, const struct conf_backend *backup, const char *path)
{
    struct catalog_row row;

    return self->catalog && journal_is_pending(self->catalog, backup->name, path, &row);
}

/* ---- one file -------------------------------------------------------------------------------- */

struct merge {
    struct restore *restore;
    const struct restore_source *source;
    uint64_t removed, doubts;
};

static void
name_file(const struct merge *merge, uint64_t *count, FILE *to, const char *path, const char *fact)
{
    char uri[URI_BYTES_MAX + 1];

    if (++*count <= NAMED_MAX)
        text_line(to, "%s %s '%s'", path_to_uri(view_of(path), uri) ? uri : path, fact,
            merge->source->backup->name);
}

static bool
is_after_marker(const struct restore_source *source, const struct entry *entry)
{
    return mtime_is_before(source->marked_ns, entry->mtime_ns);
}

static bool
takes_absent(struct merge *merge, const char *path, const struct entry *entry)
{
    const struct restore *self = merge->restore;
    const bool may_lack = !is_newer(&self->named, merge->source) || !self->backup->has_history;

    if (entry->is_directory)
        return may_lack;
    if (restore_is_redirected(self, merge->source->backup, path, entry))
        return false;
    if (may_lack || is_after_marker(merge->source, entry) ||
        is_excluded(self, self->backup, path, entry->size))
        return true;
    name_file(merge, &merge->removed, stdout, path, "is only on the older backup");
    return false;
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
    const bool is_later = mtime_is_before(restored->mtime_ns, entry->mtime_ns);

    if (is_newer(source, newest))
        return !is_later && is_after_marker(newest, restored) ? 0 : 1;
    if (is_newer(newest, source))
        return is_later && is_after_marker(source, entry) ? 0 : -1;
    return 0;
}

static bool
takes_different(struct merge *merge, const char *path, const struct entry *entry,
    const struct entry *restored)
{
    const struct restore *self = merge->restore;
    const struct conf_backend *source = merge->source->backup, *newest = self->newest.backup;
    int order = compare_versions(merge, entry, restored);

    if (is_on_named(self, path, entry) || is_excluded(self, source, path, entry->size))
        return false;
    if (is_excluded(self, newest, path, entry->size))
        return true;
    if (order == 0)
        order = is_pending(self, newest, path) - is_pending(self, source, path);
    if (order == 0 && strcmp(entry_difference(entry, restored), "mode") != 0)
        name_file(merge, &merge->doubts, stderr, path, "may have a newer version on");
    return order > 0;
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
    if (is_newer(merge->source, &merge->restore->named) && !merge->restore->trusts_removals)
        printf("'%s' has later changes than '%s'. If clients removed files in between, these are "
               "back, too\n",
            name, named);
    if (merge->removed > 0)
        printf("left out: %" PRIu64 " file%s that the newer '%s' no longer has. To get them back: "
               "knarr restore %s --missing\n",
            merge->removed, merge->removed == 1 ? "" : "s", named, name);
    fflush(stdout);
    if (merge->doubts > 0)
        fprintf(stderr,
            "knarrd: for %" PRIu64 " file%s, the markers do not show whether '%s' has the newer "
            "version. To take the versions with a later time: knarr restore %s --newer\n",
            merge->doubts, merge->doubts == 1 ? "" : "s", name, name);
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
    if (outcome == DONE)
        outcome = restore_moved(self, source->backup, &copier, &report);
    restore_close(&copier.source);
    restore_close(&copier.listed);
    print_merged(&merge, &copier);
    self->warnings += merge.doubts > 0;
    if (outcome == DONE)
        outcome = restore_check_copied(source->backup, &copier, &report);
    if (outcome != DONE) {
        self->warnings++;
        fprintf(stderr, "knarrd: %s\nTo try '%s' again: knarr restore %s --newer\n", report.text,
            source->backup->name, source->backup->name);
        return;
    }
    if (merge.doubts == 0 && source->seq > self->restored_seq)
        self->restored_seq = source->seq;
    if (is_newer(source, &self->newest))
        self->newest = *source;
}

void
restore_from_others(struct restore *self)
{
    for (size_t i = 0; i < self->other_count; i++)
        merge_from(self, &self->others[i]);
}
