/*
 * local_share - a new version of a file shares its equal blocks with the old one (change.base).
 *
 *     old    A B C D          the PUT passes every byte, and we compare each block;
 *     new    A x C D y        A, C and D are cloned, and only x and y are written
 *
 * The file grows from its start like any other, so its size remains the progress of a partial file,
 * and its zeros still become holes. A clone of the whole old file would allow neither.
 *
 * A clone shares what is on the disk, and not what is in the cache. So we drop the old file's cache
 * before we compare. Otherwise:
 *
 *     1. A sector of the old copy goes bad, or a flush fails. The cache still has the right bytes.
 *     2. We find the block equal, and clone it.
 *     3. The new copy is acknowledged, although it was damaged from the start.
 */
#include "backends/local/local_internal.h"

#include "base/fault/fault.h"
#include "base/memory.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

enum { BLOCK_BYTES = DISK_HOLE_BYTES };

struct sharing {
    int base, fd;
    bool has_failed;      /* a clone has failed, so we write the rest */
    uint64_t size;        /* of the new file */
    struct bytes pending; /* follow the file's bytes, and wait for the end of their block */
};

/*
 * Clone one block on trial, so that we never read the old file in vain on a file system like ext4.
 * The caller removes that block again.
 */
static bool
can_clone(int base, int empty)
{
    return disk->clone_range(base, empty, 0, BLOCK_BYTES) == 0;
}

struct sharing *
sharing_open(const struct backend *backend, const char *path, int fd, uint64_t kept)
{
    const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
    const int base = disk->clone_range ? disk->openat(backend->root, path + 1, flags, 0) : -1;
    struct sharing *self;

    if (base < 0)
        return NULL;
    if ((kept == 0 && !can_clone(base, fd)) || disk->writeout(base, 0, 0, WRITEOUT_DROP) != 0) {
        disk->close(base);
        return NULL;
    }
    self = memory_new(sizeof *self);
    *self = (struct sharing){ .base = base, .fd = fd, .size = kept };
    return self;
}

void
sharing_close(struct sharing **sharing)
{
    if (!*sharing)
        return;
    disk->close((*sharing)->base);
    bytes_free(&(*sharing)->pending);
    free(*sharing);
    *sharing = NULL;
}

/* Append a run of blocks that are all equal, or all different. A failed clone may leave some. */
static int
append_run(struct sharing *self, const char *bytes, size_t length, bool is_equal)
{
    const off_t offset = (off_t) self->size;

    if (length == 0)
        return 0;
    self->size += length;
    fault_point("shared_run");
    if (is_equal && disk->clone_range(self->base, self->fd, offset, length) == 0)
        return 0;
    self->has_failed |= is_equal;
    if (is_equal && disk->truncate(self->fd, offset) != 0)
        return -1;
    return disk_append_sparse(self->fd, bytes, length, offset);
}

/* Append the first `length` pending bytes. A block that we cannot read counts as different. */
static int
append_pending(struct sharing *self, size_t length)
{
    char *const bytes = self->pending.at;
    const uint64_t start = self->size;
    size_t begin = 0; /* of the run */
    bool is_run_equal = false;

    for (size_t done = 0, block; done < length; done += block) {
        bool is_equal;

        block = MIN(length - done, BLOCK_BYTES - (size_t) ((start + done) % BLOCK_BYTES));
        is_equal = block == BLOCK_BYTES && !self->has_failed &&
            disk_has_bytes(self->base, bytes + done, block, (off_t) (start + done));
        if (is_equal == is_run_equal)
            continue;
        if (append_run(self, bytes + begin, done - begin, is_run_equal) != 0)
            return -1;
        begin = done;
        is_run_equal = is_equal;
    }
    if (append_run(self, bytes + begin, length - begin, is_run_equal) != 0)
        return -1;
    self->pending.length -= length;
    memmove(bytes, bytes + length, self->pending.length);
    return 0;
}

int
sharing_write(struct sharing *self, struct view bytes)
{
    uint64_t end;

    bytes_add(&self->pending, bytes);
    end = (self->size + self->pending.length) / BLOCK_BYTES * BLOCK_BYTES;
    return end > self->size ? append_pending(self, (size_t) (end - self->size)) : 0;
}

/* We set the size ourselves, because the last clone may have been that of a hole. */
int
sharing_finish(struct sharing *self)
{
    if (self->pending.length > 0 && append_pending(self, self->pending.length) != 0)
        return -1;
    return disk->truncate(self->fd, (off_t) self->size);
}
