/*
 * stamps - keeps digests of the copied directories and files within each directory that uses fscrypt.
 *
 * A new name, a rename, a removal or a new mode of its own gives a directory another ctime, whichever way
 * the clock has run. A directory's *stamp* is a hash of its inode number and its ctime, and the digest is
 * the sum of the stamps, which audit.c can compute without the key.
 *
 * A stamp may only include changes that we will hear of. So we take it before the directory's listing,
 * and, after an event, again before we read the next events.
 *
 * The files have a digest of the same kind, for the writes that keep both size and time. We sum those of a
 * directory after its listing, and after an event only for a checkpoint. The sum may include a change that
 * we have not heard of yet, because its ctime is after that checkpoint. Another hard link changes a file's
 * ctime without an event, so the sum is taken anew whenever we cease to follow: at a stop
 * (checkpoints_finish()), and after a locking (audit.c), even one just before the stop.
 *
 * Mounts have no part in the digests, and neither have the directories that they cover.
 *
 * Test: a_clock_that_runs_backwards_hides_no_change_in_a_locked_home, in folder_mounts_story.py.
 */

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/patterns.h"
#include "base/system/nofollow.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"

#include <fcntl.h>
#include <unistd.h>
#include <xxhash.h>

uint64_t
stamps_of(uint64_t inode, uint64_t ctime_ns)
{
    const uint64_t parts[] = { inode, ctime_ns };

    return XXH3_64bits(parts, sizeof parts);
}

static void
set_stamp(struct watcher *self, struct watch_job *directory, uint64_t stamp)
{
    struct watch_job *encrypted = job_covering(self->locks.encrypted, directory->path);

    if (encrypted && stamp != directory->stamp) {
        encrypted->digest += stamp - directory->stamp;
        checkpoints_note_change(self);
    }
    directory->stamp = stamp;
}

static void
take_stamp(struct watcher *self, struct watch_job *directory)
{
    struct stat found;

    if (nofollow_stat(self->plan.top_fd, directory->path, &found))
        set_stamp(self, directory, stamps_of(found.st_ino, mtime_of(&found.st_ctim)));
}

static void
set_files(struct watcher *self, struct watch_job *directory, uint64_t sum)
{
    struct watch_job *encrypted = job_covering(self->locks.encrypted, directory->path);

    if (encrypted)
        encrypted->files_digest += sum - directory->files_digest;
    directory->files_digest = sum;
}

DIR *
stamps_open_listing(const struct watcher *self, const char *directory)
{
    const int fd = nofollow_open(self->plan.top_fd, directory, O_PATH | O_DIRECTORY);
    DIR *stream = fd >= 0 ? local_open_listing(fd) : nullptr;

    if (fd >= 0)
        close(fd);
    return stream;
}

/* An audit cannot tell an excluded file with several links from its other names, and so counts it. */
static void
sum_files(struct watcher *self, struct watch_job *directory)
{
    DIR *stream = stamps_open_listing(self, directory->path);
    uint64_t sum = 0;
    struct stat found;

    if (!stream)
        return;
    for (const struct dirent *entry; (entry = readdir(stream));) {
        if (entry->d_type == DT_DIR ||
            fstatat(dirfd(stream), entry->d_name, &found, AT_SYMLINK_NOFOLLOW) != 0 ||
            !S_ISREG(found.st_mode))
            continue;
        AUTO_FREE char *path =
            memory_print("%s%s%s", directory->path, *directory->path ? "/" : "", entry->d_name);

        if (found.st_nlink > 1 || !patterns_match(self->plan.excludes, path, false))
            sum += stamps_of(found.st_ino, mtime_of(&found.st_ctim));
    }
    closedir(stream);
    set_files(self, directory, sum);
}

static void
drop(struct watcher *self, struct watch_job *directory)
{
    set_files(self, directory, 0);
    set_stamp(self, directory, 0);
    job_drop(&self->locks.stamps, directory);
}

static const struct mount *
mount_of(const struct watcher *self, const char *path)
{
    AUTO_FREE char *absolute = places_below(self->top, path);

    return mounts_find(&self->mounts, absolute);
}

bool
stamps_cover(const struct watcher *self, const char *path)
{
    const struct watch_job *encrypted = job_covering(self->locks.encrypted, path);

    return encrypted && mount_of(self, path) == mount_of(self, encrypted->path);
}

void
stamps_add(struct watcher *self, const char *directory)
{
    struct watch_job *job = job_add(&self->locks.stamps, directory);

    take_stamp(self, job);
    sum_files(self, job);
}

void
stamps_note_file(struct watcher *self, const char *directory)
{
    if (job_find(self->locks.stamps, directory))
        job_add(&self->locks.unsummed, directory);
}

void
stamps_sum_files(struct watcher *self, uint64_t until_ms)
{
    struct locks *locks = &self->locks;

    for (; locks->unsummed && clock_ms() < until_ms; job_drop(&locks->unsummed, locks->unsummed)) {
        struct watch_job *directory = job_find(locks->stamps, locks->unsummed->path);

        if (directory)
            sum_files(self, directory);
    }
}

void
stamps_note_event(struct watcher *self, const char *directory)
{
    if (job_find(self->locks.stamps, directory))
        job_add(&self->locks.outdated, directory);
}

void
stamps_refresh(struct watcher *self)
{
    struct locks *locks = &self->locks;

    for (; locks->outdated; job_drop(&locks->outdated, locks->outdated)) {
        struct watch_job *directory = job_find(locks->stamps, locks->outdated->path);

        if (directory)
            take_stamp(self, directory);
    }
}

void
stamps_forget(struct watcher *self, const char *directory)
{
    struct watch_job *job = job_find(self->locks.stamps, directory);

    if (job)
        drop(self, job);
}

void
stamps_forget_within(struct watcher *self, const char *directory)
{
    for (struct watch_job *job = self->locks.stamps, *next; job; job = next) {
        next = job->hh.next;
        if (watch_is_within(job->path, directory))
            drop(self, job);
    }
}
