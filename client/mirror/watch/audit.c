/*
 * audit - finds out whether a locked directory (locked.c) has changes that the server lacks.
 *
 * fscrypt hides names and contents, but not inode numbers, sizes, times and metadata. We list the copy, and
 * walk the locked tree without the entries that its checkpoint (checkpoints.c) knows as excluded. Something
 * may be unsent if
 *
 *     the directories or the files do not add up to the checkpoint's digests (stamps.c);
 *     a file of the copy has no partner of its own with the same size, time and metadata. A change through
 *     mmap() or another hard link causes no event, so the checkpoint may have passed it;
 *     a file, or a directory outside the digest, has a ctime after the checkpoint; or
 *     the copy includes a mount. We do not follow that, but no key keeps others from changing it.
 *
 * A home may have a million files, so each step does only a slice of one audit.
 */

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/system/nofollow.h"
#include "client/mirror/copy_metadata.h"
#include "client/mirror/watch/watcher.h"
#include "client/tree/local.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

struct file {
    uint64_t size, metadata, mtime_ns; /* the second is a hash */
};

struct audit {
    struct watcher *watcher;
    struct watch_job *stored, *local; /* the directories that are still to list */
    struct bytes stored_files, local_files;
    struct checkpoint checkpoint;  /* with sorted inodes. Without one, each entry is unsent */
    uint64_t digest, files_digest; /* so far */
    bool has_unsent;
};

static int
by_number(const void *a, const void *b)
{
    const uint64_t *one = a, *other = b;

    return (*one > *other) - (*one < *other);
}

static int
by_fields(const void *a, const void *b)
{
    const struct file *one = a, *other = b;

    if (one->size != other->size)
        return by_number(&one->size, &other->size);
    return one->metadata != other->metadata ? by_number(&one->metadata, &other->metadata)
                                            : by_number(&one->mtime_ns, &other->mtime_ns);
}

static void
add_file(struct bytes *files, const struct copy_item *item)
{
    const struct file file = { item->size, metadata_hash(item->mode, item->attributes),
        item->mtime_ns };

    bytes_add(files, (struct view){ (const char *) &file, sizeof file });
}

static size_t
sort_files(struct bytes *files)
{
    const size_t count = files->length / sizeof(struct file);

    if (count > 0)
        qsort(files->at, count, sizeof(struct file), by_fields);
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
            stored[paired].metadata == local[i].metadata &&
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
        add_file(&self->stored_files, stored);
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
has_inode(const struct audit *self, uint64_t inode)
{
    const struct bytes *inodes = &self->checkpoint.inodes;

    return inodes->length > 0 &&
        bsearch(&inode, inodes->at, inodes->length / sizeof inode, sizeof inode, by_number);
}

static bool
look_at(DIR *stream, const char *name, struct statx *found)
{
    return statx(dirfd(stream), name,
               AT_EMPTY_PATH | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT | AT_STATX_DONT_SYNC,
               STATX_BASIC_STATS, found) == 0;
}

static void
add_local_file(struct audit *self, char *path)
{
    struct copy_item item = { .path = path };

    if (!copy_stat_local(&self->watcher->plan, &item))
        return;
    copy_compare_metadata(&self->watcher->plan, &item, nullptr);
    add_file(&self->local_files, &item);
    copy_item_fini(&item);
}

static void
take_local(struct audit *self, char *path, const struct statx *found)
{
    if (found->stx_attributes & STATX_ATTR_MOUNT_ROOT || has_inode(self, found->stx_ino))
        return;
    if (S_ISDIR(found->stx_mode)) {
        struct watch_job *below = job_add(&self->local, path);

        self->has_unsent |= self->checkpoint.sent_ns == 0;
        below->lacks_stamp =
            self->local->lacks_stamp || has_inode(self, found->stx_ino | INODE_IS_COVERED);
        return;
    }
    if (S_ISREG(found->stx_mode))
        add_local_file(self, path);
    if (S_ISREG(found->stx_mode) && !self->local->lacks_stamp)
        self->files_digest += stamps_of(found->stx_ino, ns_of(found->stx_ctime));
    if (S_ISREG(found->stx_mode) || S_ISLNK(found->stx_mode))
        self->has_unsent |= ns_of(found->stx_ctime) >= self->checkpoint.sent_ns;
}

static void
read_directory(struct audit *self, DIR *stream)
{
    const char *path = self->local->path;
    struct statx found;

    if (!look_at(stream, "", &found))
        self->has_unsent = true;
    else if (!self->local->lacks_stamp)
        self->digest += stamps_of(found.stx_ino, ns_of(found.stx_ctime));
    else if (self->checkpoint.sent_ns > 0)
        self->has_unsent |= ns_of(found.stx_ctime) >= self->checkpoint.sent_ns;
    for (const char *name; (name = local_next_name(stream));) {
        AUTO_FREE char *below = memory_print("%s%s%s", path, *path ? "/" : "", name);

        if (look_at(stream, name, &found))
            take_local(self, below, &found);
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
audit_new(struct watcher *watcher, const struct watch_job *locked)
{
    struct audit *self = memory_new(sizeof *self);
    const struct bytes *inodes = &self->checkpoint.inodes;

    self->watcher = watcher;
    self->has_unsent = sources_have_mount_below(watcher, locked->path);
    self->checkpoint = checkpoints_find(watcher, locked->path);
    if (inodes->length > 0)
        qsort(inodes->at, inodes->length / sizeof(uint64_t), sizeof(uint64_t), by_number);
    job_add(&self->stored, locked->path);
    job_add(&self->local, locked->path)->lacks_stamp = self->checkpoint.digest == 0;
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
    bytes_free(&(*self)->checkpoint.inodes);
    free(*self);
    *self = nullptr;
}

/* If each file of the copy has a partner, this is the directory that the copy belongs to. */
static void
conclude(struct watcher *watcher, struct audit *self, struct watch_job *locked)
{
    const bool has_other_files = !locked->is_followed && self->checkpoint.files_digest != 0 &&
        self->files_digest != self->checkpoint.files_digest;

    locked->is_audited = true;
    locked->is_followed = false;
    locked->has_unsent = self->has_unsent || self->digest != self->checkpoint.digest ||
        has_other_files || !pair_files(self);
    if (!locked->has_unsent) {
        checkpoints_confirm_files(watcher, locked->path, self->files_digest);
        protection_note(watcher, locked->path, (struct protection_look){});
    }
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
