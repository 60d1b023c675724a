/*
 * PUT: bytes are written to a temporary file as they arrive. After the last byte, the file gets the
 * target's name. A small new file in a cached directory costs fstatat, openat, pwrite, linkat and
 * close, and fstat and fsetxattr for its checksums. Long runs of zeros become holes.
 *
 * A flush may happen between any two pieces, and covers only the earlier pieces. So every piece,
 * and the end, marks the place dirty again.
 */
#include "backends/local/local_internal.h"

#include "backends/local/local_versions.h"
#include "backends/request.h"
#include "backends/touched.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/sums/sums.h"

#include <errno.h>
#include <fcntl.h>

enum {
    /*
     * A stage, and a file that is read in pieces, need a unique time. The kernel's clock for files is so coarse
     * that two versions of equal size could get the same time and the same inode.
     */
    OWN_TIME_MIN = 64 << 10,
    UNNAMED_MAX = 256 << 10, /* bytes; a failed link costs a copy */
    STEP_BYTES = 8 << 20,    /* of a large file, sent to the disk at once */
    AHEAD_BYTES = 32 << 20,  /* that may be on the way to the disk */
};

struct upload {
    struct temporary temporary;
    uint64_t written;
    struct summing summing;
};

static void
upload_free(struct change *change)
{
    struct upload *upload = change->of_backend;

    summing_fini(&upload->summing);
    free(upload);
    change->of_backend = NULL;
}

static void
end(struct backend *self, struct change *change, enum outcome outcome, const struct report *report)
{
    self->is_dirty = true;
    upload_free(change);
    touched_note(change);
    change->ended(change, outcome, report);
}

static void
abandon(struct backend *self, struct change *change, enum outcome outcome,
    const struct report *report)
{
    struct upload *upload = change->of_backend;

    temporary_drop(&upload->temporary);
    end(self, change, outcome, report);
}

static int
set_time(const struct upload *upload, const struct change *change)
{
    uint64_t mtime_ns = change->mtime_ns;

    if (mtime_ns == 0 && upload->written < OWN_TIME_MIN && change->size != SIZE_UNKNOWN)
        return 0;
    if (mtime_ns == 0)
        mtime_ns = clock_wall_ns();
    return local_set_time(upload->temporary.fd, mtime_timespec(mtime_ns));
}

static void
complete(struct backend *self, struct change *change)
{
    struct upload *upload = change->of_backend;
    struct report report = { .cause = CAUSE_NONE };
    const bool has_attributes = change->attributes.length > 0;
    enum outcome outcome = names_allow(self, change->path, NULL, &report); /* check again */

    if (outcome == DONE && change->whole > 0)
        outcome = local_extend(self, upload->temporary.parent->fd, upload->temporary.name, change,
            &report);
    if (outcome != DONE || change->whole > 0) {
        abandon(self, change, outcome, &report);
        return;
    }
    summing_fini(&upload->summing);
    if ((has_attributes && attributes_write(self, upload->temporary.fd, change->attributes) != 0) ||
        set_time(upload, change) != 0 ||
        sums_store(&upload->summing.sums, upload->temporary.fd) != 0 ||
        (!upload->temporary.is_unnamed &&
            temporary_settle(self, upload->temporary.fd, upload->temporary.parent->fd,
                name_of(change->path), has_attributes) != 0)) {
        outcome = local_failed(self, errno, "finish", change->path, &report);
        abandon(self, change, outcome, &report);
        return;
    }
    outcome = versions_keep(self, change, true, &report);
    if (outcome == DONE)
        outcome = attributes_forget(self, change->path, &report);
    if (outcome != DONE) {
        abandon(self, change, outcome, &report);
        return;
    }
    outcome = upload->temporary.is_unnamed
        ? temporary_name(self, &upload->temporary, change, &report)
        : temporary_place(self, &upload->temporary, change->path, &report);
    if (outcome == DONE)
        outcome = attributes_save(self, change, &report);
    end(self, change, outcome, &report);
}

/* Reserve space for a large file: the space is contiguous, and a full disk is noticed early. */
static int
preallocate(int fd, uint64_t size)
{
    if (size == SIZE_UNKNOWN || size < PREALLOCATE_MIN)
        return 0;
    if (size > INT64_MAX) {
        errno = EFBIG;
        return -1;
    }
    if (disk->allocate(fd, 0, (off_t) size) == 0)
        return 0;
    return errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL || errno == EINTR ? 0 : -1;
}

/* The readers of markers and metadata files have their own rules for torn content. */
static bool
needs_sums(const struct backend *self, const struct change *change)
{
    const struct view path = view_of(change->path);

    return self->makes_sums && change->whole == 0 &&
        (!path_is_internal(path) || path_is_under(path, view_of(STAGE_DIRECTORY)));
}

void
put_begin(struct backend *self, struct change *change)
{
    struct upload *upload = memory_new(sizeof *upload);
    struct report report = { .cause = CAUSE_NONE };
    enum outcome outcome;

    change->of_backend = upload;
    if (needs_sums(self, change))
        summing_init(&upload->summing);
    /* A tail is opened by its name, and a copy must be able to read the attributes. */
    upload->temporary.is_unnamed = self->has_unnamed && change->size <= UNNAMED_MAX &&
        change->whole == 0 && (change->mode & S_IRUSR);
    outcome = temporary_create(self, &upload->temporary, change->path, change->seq, change->mode,
        &report);
    if (outcome != DONE) {
        end(self, change, outcome, &report);
        return;
    }
    if (preallocate(upload->temporary.fd, change->size) != 0) {
        outcome = local_failed(self, errno, "make room for", change->path, &report);
        abandon(self, change, outcome, &report);
        return;
    }
    if (change->size == 0)
        complete(self, change);
}

/*
 * A flush waits for all unwritten data and blocks the place meanwhile. So a large file goes to the
 * disk as the bytes arrive, and the flush has little left to do. A backup then frees the cache for
 * the next bytes. The primary keeps the cache, because the backups read the file next.
 */
static int
write_on(const struct backend *self, struct upload *upload, const void *bytes, size_t length)
{
    const off_t begin = (off_t) (upload->written / STEP_BYTES * STEP_BYTES);
    const int fd = upload->temporary.fd;
    const enum writeout last = self->is_primary ? WRITEOUT_WAIT : WRITEOUT_DROP;
    off_t full;

    if (disk_append_sparse(fd, bytes, length, (off_t) upload->written) != 0)
        return -1;
    summing_add(&upload->summing, bytes, length);
    upload->written += length;
    full = (off_t) (upload->written / STEP_BYTES * STEP_BYTES) - begin;
    if (full == 0 || self->is_careless)
        return 0;
    if (disk->writeout(fd, begin, full, WRITEOUT_START) != 0)
        return -1;
    return begin < AHEAD_BYTES ? 0 : disk->writeout(fd, begin - AHEAD_BYTES, full, last);
}

void
local_write(struct backend *self, struct change *change, const void *bytes, size_t length)
{
    struct upload *upload = change->of_backend;
    struct report report = { .cause = CAUSE_NONE };
    bool is_last;

    if (length > change->size - upload->written) {
        report_set(&report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "%s: more bytes came for %s than were announced", self->name,
            path_excerpt(change->path).text);
        abandon(self, change, REFUSED, &report);
        return;
    }
    if (write_on(self, upload, bytes, length) != 0) {
        const enum outcome outcome = local_failed(self, errno, "write", change->path, &report);

        abandon(self, change, outcome, &report);
        return;
    }
    self->is_dirty = true;
    is_last = upload->written == change->size;
    if (change->consumed)
        change->consumed(change, length); /* may call finish */
    if (is_last)
        complete(self, change);
}

void
local_finish(struct backend *self, struct change *change)
{
    complete(self, change);
}

void
local_cancel(struct backend *self, struct change *change)
{
    struct upload *upload = change->of_backend;

    (void) self;
    temporary_drop(&upload->temporary);
    upload_free(change);
}

/* A power cut must not leave the new bytes with the old checksums. */
static int
drop_sums(int fd)
{
    const int dropped = sums_drop(fd);

    return dropped > 0 ? disk->sync(fd) : dropped;
}

/* All bytes are in the first sector, which a disk writes atomically. */
enum outcome
local_patch(struct backend *self, const char *path, uint64_t version, const void *bytes,
    size_t length, struct report *report)
{
    const int fd = disk->openat(self->root, path + 1, O_WRONLY | O_NOFOLLOW | O_CLOEXEC, 0);
    struct stat found;
    enum outcome outcome = DONE;

    if (fd < 0)
        return local_failed(self, errno, "open", path, report);
    if (disk->stat(fd, &found) != 0)
        outcome = local_failed(self, errno, "look at", path, report);
    else if (entry_of(self, &found).version != version)
        outcome = report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s is another by now", self->name,
            path_excerpt(path).text);
    if (outcome == DONE &&
        (drop_sums(fd) != 0 || disk_write_all(fd, bytes, length, 0) != 0 ||
            local_set_time(fd, found.st_mtim) != 0))
        outcome = local_failed(self, errno, "write", path, report);
    self->is_dirty = true;
    disk->close(fd);
    return outcome;
}
