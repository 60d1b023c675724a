/*
 * audit - finds out whether a locked directory (locked.c) has changes that the server lacks.
 *
 * fscrypt hides names and contents, but not inode numbers, sizes and times. We list the copy, and walk
 * the locked tree without the entries that its checkpoint (checkpoints.c) knows as excluded. Something is
 * unsent if
 *
 *     an entry has changed since the checkpoint. Its ctime shows a write or a new mode, and the ctime of
 *     its directory shows a new name or a removal; or
 *     a file of the copy has no partner of its own with the same size and time. A write through mmap()
 *     causes no event, so the checkpoint may have passed it.
 *
 * A home may have a million files, so each step does only a slice of one audit.
 */

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/system/nofollow.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

struct file {
    uint64_t size, mtime_ns;
};

struct audit {
    struct watch_job *stored, *local; /* the directories that are still to list */
    struct bytes stored_files, local_files;
    struct bytes excluded; /* inode numbers, sorted */
    uint64_t sent_ns;      /* 0: there is no checkpoint, so each entry is unsent */
    bool has_unsent;
};

static int
by_number(const void *a, const void *b)
{
    const uint64_t *one = a, *other = b;

    return (*one > *other) - (*one < *other);
}

static int
by_size_and_time(const void *a, const void *b)
{
    const struct file *one = a, *other = b;

    return one->size != other->size ? by_number(&one->size, &other->size)
                                    : by_number(&one->mtime_ns, &other->mtime_ns);
}

static void
add_file(struct bytes *files, struct file file)
{
    bytes_add(files, (struct view){ (const char *) &file, sizeof file });
}

static size_t
sort_files(struct bytes *files)
{
    const size_t count = files->length / sizeof(struct file);

    if (count > 0)
        qsort(files->at, count, sizeof(struct file), by_size_and_time);
    return count;
}

/* The primary's disk may have rounded the times. */
static bool
pair_files(struct audit *self)
{
    const size_t stored_count = sort_files(&self->stored_files);
    const size_t local_count = sort_files(&self->local_files);
    const struct file *stored = (const void *) self->stored_files.at;
    const struct file *local = (const void *) self->local_files.at;
    size_t paired = 0;

    for (size_t i = 0; i < local_count && paired < stored_count; i++)
        paired += stored[paired].size == local[i].size &&
            mtime_is_near(stored[paired].mtime_ns, local[i].mtime_ns);
    return paired == stored_count;
}

/* ---- the copy -------------------------------------------------------------------------------- */

static void
take_stored(void *context, const struct copy_item *stored)
{
    struct audit *self = context;

    if (stored->is_directory)
        job_add(&self->stored, stored->path);
    else if (!stored->is_link)
        add_file(&self->stored_files, (struct file){ stored->size, stored->mtime_ns });
}

/* False: the audit must begin again. */
static bool
list_stored(struct watcher *watcher, struct audit *self)
{
    const bool is_listed = copy_list_stored(&watcher->plan, self->stored->path, take_stored, self);

    self->has_unsent |= !is_listed;
    job_drop(&self->stored, self->stored);
    return !watcher->plan.is_aborted;
}

/* ---- the locked tree ------------------------------------------------------------------------- */

static uint64_t
ns_of(struct statx_timestamp time)
{
    return mtime_of(&(struct timespec){ time.tv_sec, time.tv_nsec });
}

static bool
is_excluded(const struct audit *self, uint64_t inode)
{
    return self->excluded.length > 0 &&
        bsearch(&inode, self->excluded.at, self->excluded.length / sizeof inode, sizeof inode,
            by_number);
}

static bool
look_at(DIR *stream, const char *name, struct statx *found)
{
    return statx(dirfd(stream), name,
               AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC,
               STATX_BASIC_STATS, found) == 0;
}

/* A mount is not encrypted with the directory. If the copy has its files, they lack partners. */
static void
read_directory(struct audit *self, DIR *stream)
{
    const char *path = self->local->path;
    struct statx found;

    self->has_unsent |= !look_at(stream, "", &found) ||
        (self->sent_ns > 0 && ns_of(found.stx_ctime) >= self->sent_ns);
    for (const char *name; (name = local_next_name(stream));) {
        if (!look_at(stream, name, &found) || found.stx_attributes & STATX_ATTR_MOUNT_ROOT ||
            is_excluded(self, found.stx_ino))
            continue;
        if (S_ISDIR(found.stx_mode)) {
            AUTO_FREE char *below = memory_print("%s%s%s", path, *path ? "/" : "", name);

            job_add(&self->local, below);
        } else if (S_ISREG(found.stx_mode)) {
            add_file(&self->local_files, (struct file){ found.stx_size, ns_of(found.stx_mtime) });
        } else if (!S_ISLNK(found.stx_mode)) {
            continue;
        }
        self->has_unsent |= ns_of(found.stx_ctime) >= self->sent_ns;
    }
}

/* False: the audit must begin again. A name that was in use at the locking is scrambled only later. */
static bool
list_local(const struct watcher *watcher, struct audit *self)
{
    const int fd = nofollow_open(watcher->plan.top_fd, self->local->path, O_PATH | O_DIRECTORY);
    const bool has_gone = fd < 0 && errno == ENOENT;
    DIR *stream = fd >= 0 ? local_open_listing(fd) : nullptr;

    if (stream) {
        read_directory(self, stream);
        closedir(stream);
    }
    if (fd >= 0)
        close(fd);
    job_drop(&self->local, self->local);
    return !has_gone;
}

/* ---- the steps ------------------------------------------------------------------------------- */

static struct audit *
audit_new(const struct watcher *watcher, const struct watch_job *locked)
{
    struct audit *self = memory_new(sizeof *self);

    self->sent_ns = checkpoints_find(watcher, locked->path, &self->excluded);
    if (self->excluded.length > 0)
        qsort(self->excluded.at, self->excluded.length / sizeof(uint64_t), sizeof(uint64_t),
            by_number);
    job_add(&self->stored, locked->path);
    job_add(&self->local, locked->path);
    return self;
}

static void
audit_free(struct audit **self)
{
    if (!*self)
        return;
    jobs_clear(&(*self)->stored);
    jobs_clear(&(*self)->local);
    bytes_free(&(*self)->stored_files);
    bytes_free(&(*self)->local_files);
    bytes_free(&(*self)->excluded);
    free(*self);
    *self = nullptr;
}

/* If each file of the copy has a partner, this is the directory that the copy belongs to. */
static void
conclude(struct watcher *watcher, struct audit *self, struct watch_job *locked)
{
    locked->is_audited = true;
    locked->has_unsent = self->has_unsent || !pair_files(self);
    if (!locked->has_unsent)
        protection_note(watcher, locked->path, (struct protection_look){});
    watcher->report_ms = 0;
    audit_cancel(watcher, locked->path);
}

void
audit_order(struct watcher *watcher, const char *directory)
{
    job_add(&watcher->locks.audits, directory);
}

void
audit_cancel(struct watcher *watcher, const char *directory)
{
    struct watch_job *job = job_find(watcher->locks.audits, directory);

    if (job == watcher->locks.audits)
        audit_free(&watcher->locks.audit);
    job_drop(&watcher->locks.audits, job);
}

bool
audit_step(struct watcher *watcher)
{
    const uint64_t began_ms = clock_ms();
    struct locks *locks = &watcher->locks;
    struct watch_job *locked =
        locks->audits ? job_find(locks->locked, locks->audits->path) : nullptr;
    struct audit *self;
    bool is_valid = true;

    if (!locked)
        return false;
    if (!locks->audit)
        locks->audit = audit_new(watcher, locked);
    self = locks->audit;
    while (self->local && is_valid && !self->has_unsent && clock_ms() < began_ms + SLICE_MS)
        is_valid = self->stored ? list_stored(watcher, self) : list_local(watcher, self);
    watcher->listing_ms += clock_ms() - began_ms;
    if (!is_valid)
        audit_free(&locks->audit);
    else if (!self->local || self->has_unsent)
        conclude(watcher, self, locked);
    return true;
}
