/*
 * local_put - PUT: bytes are written to a temporary file as they arrive. After the last byte, the
 * file gets the target's name. A small new file in a cached directory costs fstatat, openat,
 * pwrite, linkat and close, and fstat and fsetxattr for its checksums. Long runs of zeros become
 * holes.
 *
 * With a hint, the temporary file begins as a clone of another file, or its bytes lie in slots
 * (local_slots.c), or it shares blocks with an older version (local_share.c). The caller still
 * passes every byte, and only the differences are written.
 *
 * A flush between two pieces need not cover the file. The file gets its note at the end.
 */
#include "backends/local/local_internal.h"

#include "backends/place/place.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/sums/sums.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    /*
     * A stage, and a file that is read in pieces, need a unique time. The kernel's clock for files
     * is so coarse that two versions of equal size could get the same time and the same inode.
     */
    OWN_TIME_MIN = 64 << 10,
    STEP_BYTES = 8 << 20,   /* of a large file, sent to the disk at once */
    AHEAD_BYTES = 32 << 20, /* that may be on the way to the disk */
    QUICK_MS = 250,         /* a PUT that has taken longer may go on for hours */
};

struct draft {
    struct draft *prev, *next; /* in the handle's durable_drafts; or NULL */
    uint64_t began_ms;
    struct temporary temporary; /* without a parent: published or dropped */
    struct summing summing;
    struct bytes hashes;     /* that it collects */
    struct slots *slots;     /* or NULL */
    struct sharing *sharing; /* or NULL */
    bool is_clone;
    char head[PLACEHOLDER_BYTES]; /* the first bytes, which must not pass for a placeholder */
};

static int
set_time(const struct upload *upload, const struct change *change)
{
    uint64_t mtime_ns = change->mtime_ns;

    if (mtime_ns == 0 && upload->written < OWN_TIME_MIN && change->size != SIZE_UNKNOWN)
        return 0;
    if (mtime_ns == 0)
        mtime_ns = clock_wall_ns();
    return local_set_time(upload->draft->temporary.fd, mtime_timespec(mtime_ns));
}

/* Return true if the PUT may replace a file. */
static bool
has_target(const struct backend *self, const struct change *change)
{
    const int fd = disk->openat(self->root, change->path + 1, O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);

    if (fd < 0)
        return errno != ENOENT;
    disk->close(fd);
    return true;
}

/* Return true if the written file must be durable before it gets its name. */
static bool
needs_sync(const struct backend *self, const struct upload *upload)
{
    const struct change *change = &upload->change;
    const struct temporary *temporary = &upload->draft->temporary;

    /* No log has the content of a durable PUT, so it must not tear the old file either. */
    if (temporary->is_elsewhere || change->is_durable)
        return has_target(self, change);
    return !temporary->is_unnamed &&
        temporary_needs_sync(self, temporary->parent->fd, name_of(change->path));
}

/*
 * Let the caller's next flush cover the file. Hundreds of files may wait at once, each in another
 * directory, so none of them holds a descriptor meanwhile.
 */
static enum outcome
share_flush(struct backend *self, const struct change *change, struct temporary *temporary,
    struct report *report)
{
    const int fd = temporary->fd;
    struct report reopening;
    enum outcome outcome, reopened;
    char *path;

    temporary->fd = -1;
    if (disk->close(fd) != 0)
        return local_failed(self, errno, "write", change->path, report);
    path = memory_print("%s/%s", temporary->parent->path, temporary->name);
    notes_add(self, view_of(path));
    parent_release(&temporary->parent);
    outcome = change->await_flush(change->context, report);

    /* Even after a failure we need the directory, to remove the temporary file. */
    reopened =
        parent_open(self, path, true, &temporary->parent, outcome == DONE ? report : &reopening);
    free(path);
    return outcome == DONE ? reopened : outcome;
}

/* Give the written file its metadata, and make it durable if necessary. */
static enum outcome
finish_temporary(struct backend *self, const struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    struct temporary *temporary = &upload->draft->temporary;
    const bool needs_metadata =
        change->attributes.length > 0 || temporary->is_elsewhere || change->is_durable;

    summing_fini(&upload->draft->summing);
    if (set_time(upload, change) != 0)
        return local_failed(self, errno, "finish", change->path, report);
    if (attributes_write_new(self, temporary->fd, change->attributes,
            &upload->draft->summing.sums) != 0)
        return attributes_failed(self, errno, change->path, report);
    summing_store_table(&upload->draft->summing, self->root, temporary->fd);
    /* On FUSE or SMB a flush opens the file again, which this mode forbids. */
    if (self->fuse && (~change->mode & fuse_needed_mode(self)) && disk->sync(temporary->fd) != 0)
        return local_failed(self, errno, "finish", change->path, report);
    if (!needs_sync(self, upload))
        return DONE;
    if (change->await_flush)
        return share_flush(self, change, temporary, report);
    if ((needs_metadata ? disk->sync(temporary->fd) : disk->datasync(temporary->fd)) != 0)
        return local_failed(self, errno, "finish", change->path, report);
    return DONE;
}

/* Write the change's placeholder, or refuse a content that would pass for one. */
static enum outcome
finish_placeholder(struct backend *self, const struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    struct draft *draft = upload->draft;

    if (!change->placeholder)
        return change->whole == 0 && upload->written == sizeof draft->head
            ? placeholder_refuse_as_content((struct view){ draft->head, sizeof draft->head },
                  report)
            : DONE;
    assert(self->is_primary && upload->written == 0);
    placeholder_pack(change->placeholder, draft->head);
    if (disk_write_all(draft->temporary.fd, draft->head, sizeof draft->head, 0) != 0)
        return local_failed(self, errno, "write", change->path, report);
    return DONE;
}

static enum outcome
complete(struct backend *self, const struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    struct temporary *temporary = &upload->draft->temporary;
    enum outcome outcome = names_allow(self, change->path, NULL, report); /* check again */

    if (outcome == DONE)
        outcome = finish_placeholder(self, upload, report);
    if (outcome == DONE && upload->draft->slots)
        outcome = slots_finish(upload->draft->slots, temporary, report);
    if (outcome != DONE)
        return outcome;
    if (upload->draft->sharing && sharing_finish(upload->draft->sharing) != 0)
        return local_failed(self, errno, "write", change->path, report);
    sharing_close(&upload->draft->sharing);
    if ((temporary->is_partial && partial_seal(self, temporary, change) != 0) ||
        (upload->draft->is_clone && disk->truncate(temporary->fd, (off_t) upload->written) != 0))
        return local_failed(self, errno, "finish", change->path, report);
    if (change->whole > 0)
        return local_extend(self, temporary->parent->fd, temporary->name, change, report);
    outcome = finish_temporary(self, upload, report);
    if (outcome == DONE)
        outcome = attributes_forget(self, change->path, report);
    if (outcome != DONE)
        return outcome;
    outcome = temporary->is_unnamed ? temporary_publish_unnamed(self, temporary, change, report)
                                    : temporary_publish(self, temporary, change->path, report);
    return outcome == DONE ? attributes_save(self, change, report) : outcome;
}

bool
local_lacks_space(const struct backend *self, const struct change *change, uint64_t bytes)
{
    struct statvfs found;

    bytes -= MIN(bytes, change->holes);
    return bytes >= PREALLOCATE_MIN && disk->space(self->root, &found) == 0 && found.f_blocks > 0 &&
        (uint64_t) found.f_bfree * found.f_frsize < bytes;
}

/*
 * Reserve space for a large file without holes: the space is contiguous, and a full disk is noticed
 * early. Returns 0, or an errno.
 */
static int
preallocate(const struct backend *self, int fd, const struct change *change)
{
    if (change->size == SIZE_UNKNOWN || change->size < PREALLOCATE_MIN)
        return 0;
    if (change->size > INT64_MAX)
        return EFBIG;
    if (local_lacks_space(self, change, change->size))
        return ENOSPC;
    if (change->holes > 0 || disk->allocate(fd, 0, (off_t) change->size) == 0)
        return 0;
    return errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL || errno == EINTR ? 0 : errno;
}

/*
 * Return true if the file gets checksums. The readers of markers and metadata files have their own
 * rules for torn content.
 */
static bool
needs_sums(const struct backend *self, const struct change *change)
{
    const struct view path = view_of(change->path);
    const bool is_content = !path_is_internal(path) ||
        path_is_under(path, view_of(STAGE_DIRECTORY)) ||
        path_is_under(path, view_of(PARTIAL_DIRECTORY)) ||
        path_is_under(path, view_of(REDIRECTED_DIRECTORY));

    return self->makes_sums && change->whole == 0 && !change->placeholder && is_content;
}

/* Return true if the file of a PUT needs no temporary name. A crash then leaves no file. */
static bool
may_be_unnamed(const struct change *change)
{
    const bool is_tail = change->whole > 0;          /* is opened by its name */
    const bool is_readable = change->mode & S_IRUSR; /* a copy must read the attributes */

    return !change->is_durable && !is_tail && is_readable;
}

struct cloning {
    int from, to;
    bool is_done;
};

static void
run_clone(void *arg)
{
    struct cloning *cloning = arg;

    cloning->is_done = disk->clone(cloning->from, cloning->to) == 0;
}

/* A file with checksums may be a backup's copy, which must share no blocks with the primary. */
static bool
is_from_a_place(int fd)
{
    struct stat found;

    return disk->stat(fd, &found) != 0 || sums_load(&(struct sums){ .shift = 0 }, fd, &found);
}

/*
 * Let the new file share the blocks of the hinted file. The kernel first writes the dirty pages of
 * that file, so a job leaves the call to a helper thread. A failed clone may leave some blocks.
 */
static enum outcome
try_clone(struct backend *self, struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    struct cloning cloning = { .to = upload->draft->temporary.fd };

    cloning.from =
        change->clone ? disk->openat(self->root, change->clone + 1, flags, 0) : *change->clone_fd;
    if (cloning.from < 0 || (change->clone_fd && is_from_a_place(cloning.from)))
        return DONE;
    if (upload->place.fiber && self->pool)
        pool_call(self->pool, upload->place.fiber, run_clone, NULL, &cloning);
    else
        run_clone(&cloning);
    if (change->clone)
        disk->close(cloning.from);
    upload->is_shared = upload->draft->is_clone = cloning.is_done;
    if (cloning.is_done || disk->truncate(cloning.to, 0) == 0)
        return DONE;
    return local_failed(self, errno, "create", change->path, report);
}

/*
 * Let the new file share its equal blocks with an older version. All blocks may differ, so the file
 * needs as much free space as any other. The truncation removes the trial of sharing_open().
 */
static enum outcome
try_sharing(struct backend *self, struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    struct draft *draft = upload->draft;

    if (change->size != SIZE_UNKNOWN && local_lacks_space(self, change, change->size))
        return local_failed(self, ENOSPC, "reserve space for", change->path, report);
    draft->sharing = sharing_open(self, change->base, draft->temporary.fd, upload->kept);
    upload->is_shared = draft->sharing != NULL;
    if (disk->truncate(draft->temporary.fd, (off_t) upload->kept) != 0)
        return local_failed(self, errno, "create", change->path, report);
    return DONE;
}

size_t
local_count_ending_soon(const struct backend *self)
{
    const uint64_t now_ms = clock_ms();
    size_t count = 0;

    for (const struct draft *draft = self->durable_drafts; draft; draft = draft->next)
        count += now_ms - draft->began_ms < QUICK_MS;
    return count;
}

static void
forget_durable(struct backend *self, struct draft *draft)
{
    if (draft->prev)
        DL_DELETE(self->durable_drafts, draft);
    draft->prev = nullptr;
}

enum outcome
local_begin(struct backend *self, struct upload *upload, struct report *report)
{
    const struct change *change = &upload->change;
    enum outcome outcome = local_prepare(self, change, &(bool){ false }, report);
    struct draft *draft;
    int error;

    if (outcome != DONE)
        return outcome;
    draft = upload->draft = memory_new(sizeof *draft);
    if (change->is_durable) {
        draft->began_ms = clock_ms();
        DL_APPEND(self->durable_drafts, draft);
    }
    if (needs_sums(self, change))
        summing_init(&draft->summing);
    draft->summing.hashes = &draft->hashes;
    draft->slots = change->slot.directory.length > 0 ? slots_open(self, upload) : NULL;
    upload->is_shared = draft->slots && change->slot.number == 0;
    if (upload->is_shared)
        return DONE;
    if (change->partial && !draft->slots) {
        outcome = partial_open(self, &draft->temporary, upload, report);
        return outcome == DONE && change->base ? try_sharing(self, upload, report) : outcome;
    }
    draft->temporary.is_unnamed = self->has_unnamed && may_be_unnamed(change) && !draft->slots;
    outcome =
        temporary_create(self, &draft->temporary, change->path, change->seq, change->mode, report);
    if (outcome != DONE || (draft->slots && slots_claim(draft->slots, &draft->temporary)))
        return outcome;
    slots_close(&draft->slots);
    if ((change->clone || change->clone_fd) && disk->clone)
        outcome = try_clone(self, upload, report);
    else if (change->base)
        outcome = try_sharing(self, upload, report);
    if (outcome != DONE || upload->is_shared)
        return outcome;
    error = preallocate(self, draft->temporary.fd, change);
    return error ? local_failed(self, error, "reserve space for", change->path, report) : DONE;
}

/*
 * A flush waits for all unwritten data. So a large file goes to the disk as the bytes arrive, and
 * the flush has little left to do. A backup then frees the cache for the next bytes. The primary
 * keeps the cache, because the backups read the file next.
 */
int
local_write_behind(const struct backend *self, int fd, uint64_t start, uint64_t written,
    size_t length)
{
    const off_t begin = (off_t) (written / STEP_BYTES * STEP_BYTES);
    const off_t full = (off_t) ((written + length) / STEP_BYTES * STEP_BYTES) - begin;
    const enum writeout last = self->is_primary ? WRITEOUT_WAIT : WRITEOUT_DROP;

    if (full == 0)
        return 0;
    if (disk->writeout(fd, (off_t) start + begin, full, WRITEOUT_START) != 0)
        return -1;
    return begin < AHEAD_BYTES
        ? 0
        : disk->writeout(fd, (off_t) start + begin - AHEAD_BYTES, full, last);
}

static int
append_bytes(const struct backend *self, struct upload *upload, const void *bytes, size_t length)
{
    const int fd = upload->draft->temporary.fd;
    const off_t offset = (off_t) upload->written;
    int result;

    if (upload->draft->sharing)
        result = sharing_write(upload->draft->sharing, (struct view){ bytes, length });
    else if (upload->draft->is_clone)
        result = disk_write_changed(fd, bytes, length, offset, false);
    else
        result = disk_append_sparse(fd, bytes, length, offset);
    return result == 0 ? local_write_behind(self, fd, 0, upload->written, length) : -1;
}

enum outcome
local_write(struct backend *self, struct upload *upload, struct view bytes, struct report *report)
{
    summing_add(&upload->draft->summing, bytes.at, bytes.length);
    if (upload->written + bytes.length <= sizeof upload->draft->head)
        memcpy(upload->draft->head + upload->written, bytes.at, bytes.length);
    if (upload->written < upload->kept) {
        assert(bytes.length <= upload->kept - upload->written);
        return DONE;
    }
    if (upload->draft->slots)
        return slots_write(upload->draft->slots, bytes, report);
    if (append_bytes(self, upload, bytes.at, bytes.length) != 0)
        return local_failed(self, errno, "write", upload->change.path, report);
    return DONE;
}

enum outcome
local_finish(struct backend *self, struct upload *upload, struct report *report)
{
    const enum outcome outcome = complete(self, upload, report);

    forget_durable(self, upload->draft);
    notes_add_change(self, &upload->change, outcome);
    if (outcome != DONE || !upload->change.is_durable)
        return outcome;
    return local_sync_file(self, upload->place.fiber, upload->change.path, report);
}

void
local_drop(struct backend *self, struct draft *draft)
{
    if (draft->temporary.parent) {
        notes_add(self, view_of(draft->temporary.parent->path));
        temporary_drop(&draft->temporary);
        notes_drop_removed(self);
    }
    forget_durable(self, draft);
    slots_close(&draft->slots);
    sharing_close(&draft->sharing);
    summing_fini(&draft->summing);
    bytes_free(&draft->hashes);
    free(draft);
}

/* Remove the checksums durably. A power cut must not leave new bytes with old checksums. */
static int
drop_sums(struct backend *self, int fd)
{
    const int dropped = sums_drop(fd);

    return dropped > 0 ? local_note_sync(self, disk->sync(fd)) : dropped;
}

/* Overwrite bytes in place. All bytes are in the first sector, which a disk writes atomically. */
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
        outcome = report_set(report, RETRY, CAUSE_CONFLICT, "%s: %s was replaced meanwhile",
            self->name, path_excerpt(path).text);
    if (outcome == DONE &&
        (drop_sums(self, fd) != 0 || disk_write_all(fd, bytes, length, 0) != 0 ||
            local_set_time(fd, found.st_mtim) != 0))
        outcome = local_failed(self, errno, "write", path, report);
    notes_add(self, view_of(path));
    disk->close(fd);
    return outcome;
}
