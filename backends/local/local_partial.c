/*
 * local_partial - a temporary file that outlives its PUT (change.partial).
 *
 *     open ──▶ written by the PUT ──▶ seal     from here on an ordinary temporary file
 *                          └────────▶ close    the file stays for the next PUT
 *
 * The size of the file is the progress, so no space is reserved. The seal gives the file another
 * name before the file gets its mode and attributes. So the next PUT inherits only bytes.
 */
#include "backends/local/local_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

enum { PARTIAL_FLAGS = O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC };

/*
 * Prepare an old file for more bytes, and return its size. 0: the file is of no use. A second name
 * may belong to a finished copy. After a failed flush the cache may show bytes that the disk lacks,
 * so the cache is dropped.
 */
static uint64_t
reusable_bytes(int fd, uint64_t most)
{
    struct stat found;
    off_t size;

    if (disk->stat(fd, &found) != 0 || !S_ISREG(found.st_mode) || found.st_nlink != 1)
        return 0;
    size = (uint64_t) found.st_size < most ? found.st_size : (off_t) most;
    if (disk->truncate(fd, size) != 0 || disk->writeout(fd, 0, 0, WRITEOUT_DROP) != 0)
        return 0;
    return (uint64_t) size;
}

/* Check that the target's directory takes a file, before a long transfer begins. */
static enum outcome
try_target(struct backend *self, const struct change *change, struct report *report)
{
    struct temporary trial = { .is_unnamed = self->has_unnamed };
    const enum outcome outcome =
        temporary_create(self, &trial, change->path, change->seq, change->mode, report);

    if (outcome == DONE)
        temporary_drop(&trial);
    return outcome;
}

enum outcome
partial_open(struct backend *self, struct temporary *temporary, struct upload *upload,
    struct report *report)
{
    const struct change *change = &upload->change;
    const char *name = name_of(change->partial);
    enum outcome outcome = try_target(self, change, report);
    int dir;

    if (outcome == DONE)
        outcome = parent_open(self, change->partial, true, &temporary->parent, report);
    if (outcome != DONE)
        return outcome;
    dir = temporary->parent->fd;
    temporary->is_partial = temporary->is_elsewhere = true;
    temporary->fd = disk->openat(dir, name, PARTIAL_FLAGS, 0);
    upload->kept = temporary->fd < 0 ? 0 : reusable_bytes(temporary->fd, change->expected - 1);
    if (upload->kept == 0) {
        if (temporary->fd >= 0)
            disk->close(temporary->fd);
        disk->unlinkat(dir, name, 0);
        temporary->fd = disk->openat(dir, name, PARTIAL_FLAGS | O_CREAT | O_EXCL, 0600);
    }
    if (temporary->fd < 0)
        return local_failed(self, errno, "create", change->partial, report);
    if (local_lacks_space(self, change, change->expected - upload->kept))
        return local_failed(self, ENOSPC, "reserve space for", change->path, report);
    return DONE;
}

int
partial_seal(const struct backend *self, struct temporary *temporary, const struct change *change)
{
    const int dir = temporary->parent->fd;

    snprintf(temporary->name, sizeof temporary->name, "sealed-%" PRIx64, change->seq);
    if (disk_rename(dir, name_of(change->partial), dir, temporary->name) != 0)
        return -1;
    temporary->is_partial = false;
    return self->limits.has_no_modes ? 0 : disk->chmod(temporary->fd, change->mode & MODE_MASK);
}
