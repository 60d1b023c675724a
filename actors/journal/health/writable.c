/*
 * writable - does the primary take writes?
 *
 * The file system tells of a full, read-only or detached disk. Other faults show only in a failed
 * write (primary/probe.c).
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/changes/changes.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/rows/uploads.h"
#include "base/disk.h"

#include <errno.h>
#include <fcntl.h>

/* A disk is nearly full if less than a quarter is free, and S3's largest part would not fit. */
enum { NEARLY_FULL_DIVISOR = 4, PART_GIB_MAX = 5 };

/*
 * Return true if the path is gone, or leads to another directory. An open directory keeps its
 * inode.
 */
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

/* Add the state of a directory's file system. Some file systems count no blocks, or no inodes. */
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

/* Return true if the log has failed for lack of space, and its next segment would fail again. */
static bool
is_log_full(const struct journal *self)
{
    return changes_log_is_full(self) && journal_has_less_space(self, wal_segment_bytes(self->wal));
}

/* A large part is refused long before the disk counts as full. */
static void
add_uploads(struct journal *self, struct health_facts *facts)
{
    struct space space = primary_space(self);

    space.free_bytes += retained_bytes(self); /* they give way */
    const bool has_room = space.free_bytes >= space.total_bytes / NEARLY_FULL_DIVISOR ||
        space.free_bytes >> 30 >= PART_GIB_MAX;

    if (has_room && space.free_files > 0)
        return;
    facts->uploads.account = uploads_find_largest(self, &facts->uploads.bytes);
    if (!facts->is_full && facts->uploads.bytes <= space.free_bytes)
        facts->uploads.bytes = 0;
}

void
writable_add_facts(struct journal *self, struct health_facts *facts)
{
    const struct report *failure = &primary_failure(self)->report;
    const int *primary = self->primary_directory;

    facts->is_full = journal_has_less_space(self, RESERVED_BYTES) || is_log_full(self) ||
        (failure->cause == CAUSE_NO_SPACE && !is_full_directory(failure));
    if (self->is_broken)
        facts->write_error = "the journal cannot be written";
    else if (failure->text[0])
        facts->write_error = failure->text;
    add_file_system(self->directory_fd, facts);
    if (primary)
        add_file_system(*primary, facts);
    if (primary && is_detached(*primary, self->conf->primary.place))
        facts->detached_primary = self->conf->primary.place;
    add_uploads(self, facts);
}
