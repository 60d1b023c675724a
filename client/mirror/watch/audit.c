/*
 * audit - finds out whether a locked directory (locked.c) has changes that the server lacks.
 *
 * fscrypt hides names and contents, but neither sizes nor times. So we list the copy, then walk the
 * locked tree, and pair the files by these two. Something is unsent if
 *
 *     a file of the copy has no partner, because it was changed or removed; or
 *     a local file has none, and has changed since the watcher was last up to date.
 *
 * An excluded file has no partner either, and a browser writes its cache until the last moment. So if the
 * folder has excludes, the second rule only covers the directories that are likely to be in the copy: the
 * locked one, those in which a file has a partner, and the new ones directly in these.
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

struct stored_file {
    uint64_t size, mtime_ns;
    bool has_partner;
};

struct audit {
    struct watch_job *stored, *local; /* the directories that are still to list */
    struct bytes files;               /* of the copy; sorted and unique once `stored` is empty */
    uint64_t since_ns;                /* a file that has not changed since then needs no partner */
    bool has_unsent;
};

static size_t
count_files(const struct audit *self)
{
    return self->files.length / sizeof(struct stored_file);
}

static struct stored_file *
files_of(const struct audit *self)
{
    return (struct stored_file *) self->files.at;
}

static int
by_size_and_time(const void *a, const void *b)
{
    const struct stored_file *one = a, *other = b;

    if (one->size != other->size)
        return one->size < other->size ? -1 : 1;
    return (one->mtime_ns > other->mtime_ns) - (one->mtime_ns < other->mtime_ns);
}

/* The primary's disk may have rounded the time. */
static int
by_partnership(const void *local, const void *stored)
{
    const struct stored_file *one = local, *other = stored;

    return one->size == other->size && mtime_is_near(other->mtime_ns, one->mtime_ns)
        ? 0
        : by_size_and_time(one, other);
}

/* ---- the copy -------------------------------------------------------------------------------- */

static void
take_stored(void *context, const struct copy_item *stored)
{
    struct audit *self = context;
    const struct stored_file file = { .size = stored->size, .mtime_ns = stored->mtime_ns };

    if (stored->is_directory)
        job_add(&self->stored, stored->path);
    else if (!stored->is_link)
        bytes_add(&self->files, (struct view){ (const char *) &file, sizeof file });
}

static void
sort_files(struct audit *self)
{
    struct stored_file *files = files_of(self);
    size_t kept = 1;

    if (count_files(self) == 0) {
        self->since_ns = 0; /* the directory was never copied */
        return;
    }
    qsort(files, count_files(self), sizeof *files, by_size_and_time);
    for (size_t i = 1; i < count_files(self); i++)
        if (by_size_and_time(&files[kept - 1], &files[i]) != 0)
            files[kept++] = files[i];
    self->files.length = kept * sizeof *files;
}

/* False: the audit must begin again. */
static bool
list_stored(struct watcher *watcher, struct audit *self)
{
    const bool is_listed = copy_list_stored(&watcher->plan, self->stored->path, take_stored, self);

    self->has_unsent |= !is_listed;
    job_drop(&self->stored, self->stored);
    if (!self->stored)
        sort_files(self);
    return !watcher->plan.is_aborted;
}

/* ---- the locked tree ------------------------------------------------------------------------- */

static uint64_t
ns_of(struct statx_timestamp time)
{
    return mtime_of(&(struct timespec){ time.tv_sec, time.tv_nsec });
}

static bool
find_partner(struct audit *self, const struct statx *found)
{
    const struct stored_file local = { .size = found->stx_size,
        .mtime_ns = ns_of(found->stx_mtime) };
    struct stored_file *partner = count_files(self) > 0
        ? bsearch(&local, files_of(self), count_files(self), sizeof local, by_partnership)
        : nullptr;

    if (partner)
        partner->has_partner = true;
    return partner != nullptr;
}

static void
read_directory(const struct watcher *watcher, struct audit *self, DIR *stream)
{
    const char *path = self->local->path;
    bool is_copied = self->local->is_copied || self->since_ns == 0 || !watcher->plan.excludes;
    bool has_new_file = false;
    struct watch_job *new_directories = nullptr;
    struct statx found;

    for (const char *name; (name = local_next_name(stream));) {
        if (statx(dirfd(stream), name, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT,
                STATX_BASIC_STATS | STATX_BTIME, &found) != 0)
            continue;
        if (S_ISDIR(found.stx_mode)) {
            AUTO_FREE char *below = memory_print("%s%s%s", path, *path ? "/" : "", name);

            job_add(&self->local, below);
            if (found.stx_mask & STATX_BTIME && ns_of(found.stx_btime) > self->since_ns)
                job_add(&new_directories, below);
        } else if (S_ISREG(found.stx_mode) && find_partner(self, &found)) {
            is_copied = true;
        } else if (S_ISREG(found.stx_mode)) {
            has_new_file |= ns_of(found.stx_ctime) > self->since_ns;
        }
    }
    for (; new_directories; job_drop(&new_directories, new_directories))
        job_add(&self->local, new_directories->path)->is_copied = is_copied;
    self->has_unsent |= is_copied && has_new_file;
}

/* False: the audit must begin again. A name that was in use at the locking is scrambled only later. */
static bool
list_local(const struct watcher *watcher, struct audit *self)
{
    const int fd = nofollow_open(watcher->plan.top_fd, self->local->path, O_PATH | O_DIRECTORY);
    const bool has_gone = fd < 0 && errno == ENOENT;
    DIR *stream = fd >= 0 ? local_open_listing(fd) : nullptr;

    if (stream) {
        read_directory(watcher, self, stream);
        closedir(stream);
    }
    if (fd >= 0)
        close(fd);
    job_drop(&self->local, self->local);
    return !has_gone;
}

/* ---- the steps ------------------------------------------------------------------------------- */

static struct audit *
audit_new(const struct watch_job *locked)
{
    struct audit *self = memory_new(sizeof *self);

    self->since_ns = locked->stamp;
    job_add(&self->stored, locked->path);
    job_add(&self->local, locked->path)->is_copied = true;
    return self;
}

static void
audit_free(struct audit **self)
{
    if (!*self)
        return;
    jobs_clear(&(*self)->stored);
    jobs_clear(&(*self)->local);
    bytes_free(&(*self)->files);
    free(*self);
    *self = nullptr;
}

/* If each file of the copy has a partner, this is the directory that the copy belongs to. */
static void
conclude(struct watcher *watcher, const struct audit *self, struct watch_job *locked)
{
    locked->is_audited = true;
    locked->has_unsent = self->has_unsent;
    for (size_t i = 0; i < count_files(self); i++)
        locked->has_unsent |= !files_of(self)[i].has_partner;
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
        locks->audit = audit_new(locked);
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
