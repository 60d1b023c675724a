/*
 * writable - does the primary take writes?
 *
 * The file system tells of a full, read-only or detached disk. Other faults show only in a failed
 * write. But a single failure proves nothing: the file may have been too large, or the fault may be
 * over. So after a failure, each verdict first tries a small test write, until a test write
 * succeeds.
 */

#include "actors/journal/journal_internal.h"

#include "backends/place/place.h"
#include "base/disk.h"
#include "base/system/lease.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#define PROBE_NAME ".knarr-probe"

enum { PROBE_BYTES = 4096 }; /* a shorter file may fit into its inode, and need no block */

void
writable_note_failure(struct journal *self, const char *path, const struct report *report)
{
    self->health.failure.report = *report;
    snprintf(self->health.failure.path, sizeof self->health.failure.path, "%s", path);
}

/* ---- the test write ------------------------------------------------------------------------ */

/* Cuts the path to its nearest existing directory that has room for the probe's name. */
static void
find_directory(struct step *step, char *path)
{
    for (*strrchr(path, '/') = '\0'; *path; *strrchr(path, '/') = '\0')
        if (strlen(path) + sizeof PROBE_NAME <= PATH_BYTES_MAX && step_look(step, path) == DONE &&
            step->entry.is_directory)
            return;
}

/*
 * Writes and removes a file. On a disk, the file lies beside the failed path, because permissions
 * differ by directory. That step does not yield, so no client's change sees the file.
 */
static enum outcome
step_probe(struct journal *self, struct step *step)
{
    static const char content[PROBE_BYTES];
    char path[PATH_BYTES_MAX + 1] = STAGE_DIRECTORY;
    struct change change = { .kind = PUT, .path = path, .size = sizeof content, .mode = 0600 };

    if (self->primary.kind->traits & HAS_NO_NETWORK) {
        step->place.fiber = NULL;
        find_directory(step, strcpy(path, self->health.failure.path));
    }
    strcat(path, "/" PROBE_NAME);
    if (step_change(step, change, content) != DONE)
        return RETRY;
    return step_change(step, (struct change){ .kind = REMOVE, .path = path }, NULL);
}

static void
on_probed(struct journal *self, struct step *step)
{
    self->health.failure.report = step->report;
    self->health.failure.is_probing = false;
}

void
writable_probe(struct journal *self)
{
    struct write_failure *failure = &self->health.failure;

    if (!self->node.leader && !failure->report.text[0])
        lease_check(&failure->report); /* the renewal in a bucket is a write, too */
    if (!failure->report.text[0] || failure->is_probing)
        return;
    failure->is_probing = true;
    primary_start(self,
        (struct step){ .run = step_probe,
            .ended = on_probed,
            .path = STAGE_DIRECTORY "/" PROBE_NAME,
            .is_long = true });
}

/* ---- the facts ----------------------------------------------------------------------------- */

/* True if the path is gone, or leads to another directory. An open directory keeps its inode. */
static bool
is_detached(int directory, const char *path)
{
    const int named = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    struct stat opened, found;
    bool is_other;

    if (named < 0)
        return errno == ENOENT || errno == ENOTDIR;
    is_other = disk->stat(directory, &opened) == 0 && disk->stat(named, &found) == 0 &&
        (opened.st_dev != found.st_dev || opened.st_ino != found.st_ino);
    disk->close(named);
    return is_other;
}

/* Adds the state of a directory's file system. Some file systems count no blocks, or no inodes. */
static void
add_file_system(int directory, struct health_facts *facts)
{
    struct statvfs space;

    if (disk->space(directory, &space) != 0)
        return;
    facts->is_full |= space.f_blocks > 0 && space.f_bavail == 0;
    facts->is_full |= space.f_files > 0 && space.f_favail == 0;
    if (space.f_flag & ST_RDONLY)
        facts->write_error = "the file system is read-only";
}

/* True if the log has failed for lack of space, and its next segment would fail again. */
static bool
is_log_full(const struct journal *self)
{
    return self->full_until_ms > 0 &&
        journal_has_less_room(self, self->conf->settings.journal_segment_bytes);
}

void
writable_add_facts(struct journal *self, struct health_facts *facts)
{
    const struct report *failure = &self->health.failure.report;
    const int *primary = self->health.primary_directory;

    facts->is_full = journal_has_less_room(self, ROOM_LEFT_BYTES) || is_log_full(self) ||
        failure->cause == CAUSE_NO_SPACE;
    if (self->is_broken)
        facts->write_error = "the journal cannot be written";
    else if (failure->text[0])
        facts->write_error = failure->text;
    add_file_system(self->directory_fd, facts);
    if (primary)
        add_file_system(*primary, facts);
    if (primary && is_detached(*primary, self->conf->primary.place))
        facts->detached_primary = self->conf->primary.place;
}
