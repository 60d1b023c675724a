/*
 * local_extend - gives a file a new end (change.whole): the only change that writes into an
 * existing file.
 *
 *     in place     write the tail after the head, cut off further bytes, set the time
 *     by a copy    head and tail go to a temporary file, as in a PUT
 *
 * The copy is for every unusual file: a file with another name, which must keep its content; a file
 * with another mode; a file that this user may not write or date. Names among the stages do not
 * count. A replay publishes a stage again and then repeats the later appends.
 *
 * The head is never written. A crash may leave a part of the tail, and repeating the change repairs
 * the tail. After an error the old end is restored and synced, because a refused change is not
 * repeated.
 *
 * Readers see the file before or after the change. In this process, local_stat() reports the old
 * size and time meanwhile, and no read goes beyond the size. Other processes can see the mark of
 * base/disk.h.
 */

#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/mtime.h"
#include "base/sums/sums.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <utlist.h>

enum { COPY_BYTES = 16 << 20 };

struct extension {
    struct extension *next;
    const struct change *change;
    const char *path;
    int tail; /* open for reading */
    off_t head_bytes, tail_bytes;
    struct stat old;
    struct timespec mtime;
    struct summing summing; /* of the file with the tail */
    struct bytes hashes;    /* that it collects */
    int root;
};

/* ---- the view of readers --------------------------------------------------------------- */

/* Every handle of a place must know the extensions in progress, so the list is global. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct extension *running;
static _Atomic uint64_t begun, ended;

/*
 * Give `found` the old size and time if the file is being extended. False: an extension has ended
 * since `before`, and `found` may show a part of its tail.
 */
static bool
hide_tail(struct stat *found, uint64_t before)
{
    bool is_certain;

    pthread_mutex_lock(&mutex);
    is_certain = ended == before;
    for (const struct extension *e = running; e; e = e->next)
        if (is_same_file(&e->old, found)) {
            *found = e->old;
            is_certain = true;
        }
    pthread_mutex_unlock(&mutex);
    return is_certain;
}

int
local_stat(int fd, const char *name, struct stat *found)
{
    for (int tries = 1;; tries++) {
        const uint64_t before = ended;

        if ((name ? disk->statat(fd, name, found) : disk->stat(fd, found)) != 0)
            return -1;
        if (begun == before || hide_tail(found, before) || tries == TRIES_MAX)
            return 0;
    }
}

static void
announce(struct extension *e, int fd)
{
    disk->lock(fd, DISK_MARK); /* ends with the close */
    pthread_mutex_lock(&mutex);
    LL_PREPEND(running, e);
    begun++;
    pthread_mutex_unlock(&mutex);
}

static void
withdraw(struct extension *e)
{
    pthread_mutex_lock(&mutex);
    LL_DELETE(running, e);
    ended++;
    pthread_mutex_unlock(&mutex);
}

/* ---- the two ways ---------------------------------------------------------------------- */

/* Copy the first `bytes` of `from`. Returns 0, or -1 with errno. */
static int
copy_to(int from, off_t bytes, int to, off_t offset)
{
    for (off_t done = 0; done < bytes;) {
        const off_t length = bytes - done < COPY_BYTES ? bytes - done : COPY_BYTES;
        const ssize_t copied = disk->copy(from, &done, to, &offset, (size_t) length);

        if (copied == 0)
            errno = EIO;
        if (copied <= 0 && errno != EINTR)
            return -1;
    }
    return 0;
}

/* Write the tail, the time, and last the checksums: the old record stays valid for roll_back(). */
static int
write_tail(const struct extension *e, int fd)
{
    const off_t size = e->head_bytes + e->tail_bytes;

    if (copy_to(e->tail, e->tail_bytes, fd, e->head_bytes) != 0 ||
        (e->old.st_size > size && disk->truncate(fd, size) != 0))
        return -1;
    if (local_set_time(fd, e->mtime) != 0 || sums_store(&e->summing.sums, fd) != 0)
        return -1;
    summing_store_table(&e->summing, e->root, fd);
    return 0;
}

static bool
roll_back(const struct extension *e, int fd)
{
    struct stat found;

    if (disk->stat(fd, &found) == 0 && found.st_size == e->old.st_size &&
        memcmp(&found.st_mtim, &e->old.st_mtim, sizeof found.st_mtim) == 0)
        return true;
    return disk->truncate(fd, e->old.st_size) == 0 && local_set_time(fd, e->old.st_mtim) == 0 &&
        disk->sync(fd) == 0;
}

static enum outcome
extend_in_place(struct backend *self, struct extension *e, int fd, struct report *report)
{
    enum outcome outcome = DONE;

    announce(e, fd);
    if (write_tail(e, fd) != 0)
        outcome = local_failed(self, errno, "append to", e->path, report);
    if (outcome != DONE && !roll_back(e, fd)) {
        report->cause = CAUSE_DAMAGED;
        outcome = local_mark_lost(self, report);
    }
    withdraw(e);
    return outcome;
}

static enum outcome
extend_by_copy(struct backend *self, const struct extension *e, int head, struct report *report)
{
    struct temporary temporary = { .is_unnamed = false };
    enum outcome outcome =
        temporary_create(self, &temporary, e->path, e->change->seq, e->change->mode, report);

    if (outcome != DONE)
        return outcome;
    /* Sync now: after a power cut, the repeated change writes only the tail. */
    if (copy_to(head, e->head_bytes, temporary.fd, 0) == 0 && write_tail(e, temporary.fd) == 0 &&
        disk->sync(temporary.fd) == 0)
        return temporary_publish(self, &temporary, e->path, report);
    outcome = local_failed(self, errno, "append to", e->path, report);
    temporary_drop(&temporary);
    return outcome;
}

/* ---- the choice ------------------------------------------------------------------------ */

bool
local_has_other_name(struct backend *self, const struct stat *file)
{
    nlink_t unknown = file->st_nlink - 1;
    const int stages = unknown == 0
        ? -1
        : disk->openat(self->root, &STAGE_DIRECTORY[1], O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    void *stream = NULL;
    const char *name;
    unsigned char type;
    struct stat found;

    if (stages < 0)
        return unknown > 0;
    while (unknown > 0 && disk->list(stages, &stream, &name, &type) == 1)
        if (disk->statat(stages, name, &found) == 0 && is_same_file(&found, file))
            unknown--;
    if (stream)
        disk->list_end(&stream);
    disk->close(stages);
    return unknown > 0;
}

/* Open the file if it may be extended in place; else -1. Setting the old time tests that right. */
static int
open_in_place(struct backend *self, const struct extension *e, int dir)
{
    struct stat found;
    int fd;

    if ((!self->limits.has_no_modes && mode_of(&e->old) != (e->change->mode & MODE_MASK)) ||
        local_has_other_name(self, &e->old))
        return -1;
    fd = disk->openat(dir, name_of(e->path), O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    if (fd < 0 ||
        (disk->stat(fd, &found) == 0 && is_same_file(&found, &e->old) &&
            local_set_time(fd, e->old.st_mtim) == 0))
        return fd;
    disk->close(fd);
    return -1;
}

static enum outcome
extend(struct backend *self, struct extension *e, int dir, int head, struct report *report)
{
    enum outcome outcome;
    struct stat tail;
    int fd;

    if (disk->stat(e->tail, &tail) != 0 || disk->stat(head, &e->old) != 0)
        return local_failed(self, errno, "look at", e->path, report);
    e->tail_bytes = tail.st_size;
    e->head_bytes = (off_t) e->change->whole - tail.st_size;
    if (!S_ISREG(e->old.st_mode) || e->head_bytes < 0 || e->old.st_size < e->head_bytes)
        return local_failed(self, ENOENT, "append to", e->path, report);
    summing_init_after(&e->summing, head, &e->old, (uint64_t) e->head_bytes);
    e->summing.hashes = &e->hashes;
    summing_add_file(&e->summing, e->tail, (uint64_t) e->tail_bytes);
    summing_fini(&e->summing);
    fd = open_in_place(self, e, dir);
    if (fd < 0)
        return extend_by_copy(self, e, head, report);
    outcome = extend_in_place(self, e, fd, report);
    if (disk->close(fd) != 0 && outcome == DONE) { /* some file systems report errors only here */
        local_failed(self, errno, "append to", e->path, report);
        report->cause = CAUSE_DAMAGED;
        return local_mark_lost(self, report);
    }
    return outcome;
}

/*
 * Give the primary's file the mode of the change. A replay may find the mode of a later CHMOD, and
 * repeats that CHMOD afterwards. That mode may forbid reading, and a copy may not fit on the disk.
 * After a failure here, the copy is tried.
 */
static void
undo_later_mode(const struct backend *self, const struct extension *e, int dir)
{
    const mode_t mode = e->change->mode & MODE_MASK;
    struct stat found;
    int fd;

    if (!self->is_primary || self->limits.has_no_modes)
        return;
    fd = disk->openat(dir, name_of(e->path), O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);
    if (fd < 0)
        return;
    if (disk->stat(fd, &found) == 0 && S_ISREG(found.st_mode) && found.st_nlink == 1 &&
        mode_of(&found) != mode)
        disk->chmod(fd, mode);
    disk->close(fd);
}

enum outcome
local_extend(struct backend *self, int dir, const char *name, const struct change *change,
    struct report *report)
{
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    struct extension e = { .change = change,
        .path = change->to ? change->to : change->path,
        .mtime = mtime_timespec(change->mtime_ns),
        .root = self->root };
    struct parent *parent;
    enum outcome outcome = parent_open(self, e.path, false, &parent, report);
    int head;

    if (outcome != DONE)
        return outcome;
    undo_later_mode(self, &e, parent->fd);
    e.tail = disk->openat(dir, name, flags, 0);
    head = e.tail < 0 ? -1 : disk->openat(parent->fd, name_of(e.path), flags, 0);
    if (head < 0)
        outcome = local_failed(self, errno, "append to", e.path, report);
    else
        outcome = extend(self, &e, parent->fd, head, report);
    if (head >= 0)
        disk->close(head);
    if (e.tail >= 0)
        disk->close(e.tail);
    if (outcome == DONE)
        temporary_forget(parent->fd, change->seq); /* leftover of a copy no longer needed */
    parent_release(&parent);
    bytes_free(&e.hashes);
    return outcome;
}
