/*
 * stamps - keeps a digest of the copied directories within each directory that uses fscrypt.
 *
 * A new name, a rename, a removal or a new mode of its own gives a directory another ctime, whichever way
 * the clock has run. A directory's *stamp* is a hash of its inode number and its ctime, and the digest is
 * the sum of the stamps, which audit.c can compute without the key.
 *
 * A stamp may only include changes that we will hear of. So we take it before the directory's listing,
 * and, after an event, again before we read the next events.
 *
 * Mounts have no part in the digest, and neither have the directories that they cover.
 *
 * Test: a_clock_that_runs_backwards_hides_no_change_in_a_locked_home, in folder_mounts_story.py.
 */

#include "base/cleanup.h"
#include "base/mtime.h"
#include "base/system/nofollow.h"
#include "client/mirror/watch/watcher.h"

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
drop(struct watcher *self, struct watch_job *directory)
{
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
    take_stamp(self, job_add(&self->locks.stamps, directory));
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
