/*
 * disk_bytes - the calls on the bytes of a simulated file, and the syncs.
 */

#include "tests/sim/disk/disk_internal.h"

#include <errno.h>

enum { SYNC_NS = 200000 };

/* ---- bytes ------------------------------------------------------------------------------- */

ssize_t
sim_pread(int fd, void *into, size_t bytes, off_t offset)
{
    const struct node *node = disk_node(fd);
    const uint64_t at = (uint64_t) offset;

    disk_take_time(node, CALL_NS);
    if (node_is_directory(node))
        return disk_fail(EISDIR);
    if (at >= node->visible.size)
        return 0;
    if (bytes > node->visible.size - at)
        bytes = node->visible.size - at;
    node_read(node, into, bytes, at);
    return (ssize_t) bytes;
}

ssize_t
sim_pwrite(int fd, const void *from, size_t bytes, off_t offset)
{
    struct node *node = disk_node(fd);
    const uint64_t end = (uint64_t) offset + bytes;
    const uint64_t more = end > node->visible.size ? end - node->visible.size : 0;

    if (disk_refuses(node, "write", "") || !disk_has_space(node, more))
        return -1;
    if (bytes > 1 && random_chance(disks->random, disk_device(node)->short_per_mille))
        bytes = 1 + random_below(disks->random, bytes - 1);
    node_write(node, from, bytes, (uint64_t) offset);
    disks->devices[node->device].used_bytes += more;
    return (ssize_t) bytes;
}

ssize_t
sim_pwritev(int fd, const struct iovec *from, int count, off_t offset)
{
    ssize_t written = 0;

    for (int i = 0; i < count; i++) {
        const ssize_t put = sim_pwrite(fd, from[i].iov_base, from[i].iov_len, offset + written);

        if (put < 0)
            return written > 0 ? written : -1;
        written += put;
        if ((size_t) put < from[i].iov_len)
            break;
    }
    return written;
}

ssize_t
sim_copy(int from, off_t *from_offset, int to, off_t *to_offset, size_t bytes)
{
    char some[4 * PAGE_BYTES];
    const ssize_t got =
        sim_pread(from, some, bytes < sizeof some ? bytes : sizeof some, *from_offset);
    const ssize_t put = got > 0 ? sim_pwrite(to, some, (size_t) got, *to_offset) : got;

    if (put > 0) {
        *from_offset += put;
        *to_offset += put;
    }
    return put;
}

/*
 * Clone on the ordered devices, as XFS does. The bytes are as volatile as written ones, and take
 * their own space. So rot never hits two files at once.
 */
int
sim_clone_range(int from, int to, off_t offset, size_t bytes)
{
    struct node *source = disk_node(from), *target = disk_node(to);
    const uint64_t end = (uint64_t) offset + bytes;
    const uint64_t more = end > target->visible.size ? end - target->visible.size : 0;
    char page[PAGE_BYTES];

    if (!disks->devices[target->device].is_ordered)
        return disk_fail(EOPNOTSUPP);
    if ((uint64_t) offset % PAGE_BYTES || bytes % PAGE_BYTES || end > source->visible.size)
        return disk_fail(EINVAL);
    if (disk_refuses(target, "clone", "") || !disk_has_space(target, more))
        return -1;
    for (uint64_t at = (uint64_t) offset; at < end; at += PAGE_BYTES) {
        node_read(source, page, PAGE_BYTES, at);
        node_write(target, page, PAGE_BYTES, at);
    }
    disks->devices[target->device].used_bytes += more;
    return 0;
}

int
sim_truncate(int fd, off_t bytes)
{
    struct node *node = disk_node(fd);

    if (disk_refuses(node, "truncate", ""))
        return -1;
    node_resize(node, (uint64_t) bytes);
    return 0;
}

int
sim_allocate(int fd, off_t offset, off_t bytes)
{
    struct node *node = disk_node(fd);
    const uint64_t end = (uint64_t) (offset + bytes);

    if (disk_refuses(node, "allocate", "") ||
        !disk_has_space(node, end > node->visible.size ? end - node->visible.size : 0))
        return -1;
    if (end > node->visible.size)
        node_resize(node, end);
    return 0;
}

/* Take time, and drop the cache of a whole file. Pages are written back at random anyway. */
int
sim_writeout(int fd, off_t offset, off_t bytes, enum writeout how)
{
    if (how == WRITEOUT_DROP && offset == 0 && bytes == 0)
        node_evict_lost(disk_node(fd));
    disk_take_time(disk_node(fd), CALL_NS);
    return 0;
}

/* ---- syncs -------------------------------------------------------------------------------- */

static bool
is_failed(struct node *node, const char *call)
{
    const bool is_bad = disk_refuses(node, call, "") || node->has_unseen_loss ||
        random_chance(disks->random, disk_device(node)->failed_syncs_per_mille);

    node->has_unseen_loss = false;
    disk_take_time(node, SYNC_NS);
    if (is_bad)
        errno = EIO;
    return is_bad;
}

int
sim_datasync(int fd)
{
    struct node *node = disk_node(fd);

    if (is_failed(node, "datasync")) {
        node_drop(node);
        disks->devices[node->device].losses++;
        return -1;
    }
    if (node_is_directory(node))
        names_sync(node);
    node_sync(node, false);
    return 0;
}

int
sim_sync(int fd)
{
    struct node *node = disk_node(fd);

    if (is_failed(node, "sync")) {
        node_drop(node);
        disks->devices[node->device].losses++;
        return -1;
    }
    if (node_is_directory(node))
        names_sync(node);
    node_sync(node, true);
    return 0;
}

int
sim_syncfs(int fd)
{
    struct node *node = disk_node(fd);

    if (is_failed(node, "syncfs")) {
        device_drop(node->device);
        disks->devices[node->device].losses++;
        disk_reports_loss(fd);
        return disk_fail(EIO);
    }
    device_sync(node->device);
    return disk_reports_loss(fd) ? disk_fail(EIO) : 0;
}
