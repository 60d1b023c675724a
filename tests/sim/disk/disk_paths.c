/*
 * disk_paths - descriptors, paths, and the faults of every call.
 */

#include "tests/sim/disk/disk_internal.h"

#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/threads.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void (*sim_disk_at_change)(const char *call, const char *path);
void (*sim_disk_took)(uint64_t ns);

/* The descriptors of this process. They end with the process. */
static struct {
    struct node *node;
    unsigned machine; /* the machine that opened the file */
    unsigned losses;  /* losses already reported, or older than the descriptor */
    int lock;         /* LOCK_EX or LOCK_SH; 0: none */
} fds[FDS];

int
disk_fail(int error)
{
    errno = error;
    return -1;
}

struct node *
disk_node(int fd)
{
    if (fd == AT_FDCWD)
        return disks->root;
    if (fd < FD_FIRST || fd >= FD_FIRST + FDS || !fds[fd - FD_FIRST].node) {
        fprintf(stderr, "descriptor %d is not open\n", fd);
        abort();
    }
    return fds[fd - FD_FIRST].node;
}

bool
disk_reports_loss(int fd)
{
    const unsigned losses = disks->devices[disk_node(fd)->device].losses;
    const bool is_news = fds[fd - FD_FIRST].losses != losses;

    fds[fd - FD_FIRST].losses = losses;
    return is_news;
}

/* ---- faults --------------------------------------------------------------------------- */

const struct device *
disk_device(const struct node *node)
{
    static const struct device good;
    const struct device *device = &disks->devices[node->device];

    if (sim_now_ns() >= device->bad_until_ns)
        return &good;
    return !device->bad_part || strstr(node->path, device->bad_part) ? device : &good;
}

void
disk_take_time(const struct node *node, uint64_t ns)
{
    const struct device *device = disk_device(node);
    const uint64_t now_ns = sim_now_ns();

    ns += device->slow_ns;
    if (device->hangs_until_ns > now_ns + ns)
        ns = device->hangs_until_ns - now_ns;
    if (sim_disk_took)
        sim_disk_took(ns);
}

bool
disk_refuses(const struct node *node, const char *call, const char *name)
{
    const struct device *device = disk_device(node);
    char path[1024];

    snprintf(path, sizeof path, "%s%s%s", node->path, *name ? "/" : "", name);
    if (sim_disk_at_change)
        sim_disk_at_change(call, path);
    disk_take_time(node, CALL_NS);
    errno = random_chance(disks->random, device->errors_per_mille) ? EIO
        : random_chance(disks->random, device->denied_per_mille)   ? EACCES
                                                                   : 0;
    if (device->failing_name && strcmp(name, device->failing_name) == 0)
        errno = EIO;
    return errno != 0;
}

bool
disk_has_space(const struct node *node, uint64_t bytes)
{
    const struct device *device = disk_device(node);

    if (device->capacity_bytes == 0 || device->used_bytes + bytes <= device->capacity_bytes)
        return true;
    errno = ENOSPC;
    return false;
}

/* ---- paths and descriptors -------------------------------------------------------------- */

static struct node *
walk(int fd, const char *path, char last[NAME_BYTES])
{
    struct node *directory = disk_node(fd);

    strcpy(last, ".");
    while (*path) {
        const size_t length = strcspn(path, "/");

        if (length >= NAME_BYTES) {
            errno = ENAMETOOLONG;
            return NULL;
        }
        if (length > 0 && strcmp(last, ".") != 0) {
            const struct name *name = names_find(directory->names, last);

            if (!name || !node_is_directory(name->node)) {
                errno = name ? ENOTDIR : ENOENT;
                return NULL;
            }
            directory = name->node;
        }
        if (length > 0)
            snprintf(last, NAME_BYTES, "%.*s", (int) length, path);
        path += length;
        path += strspn(path, "/");
    }
    return directory;
}

struct node *
disk_lookup(int fd, const char *path, struct node **directory, char last[NAME_BYTES])
{
    const struct name *name;

    *directory = walk(fd, path, last);
    if (!*directory || strcmp(last, ".") == 0)
        return *directory;
    name = names_find((*directory)->names, last);
    if (!name)
        errno = ENOENT;
    return name ? name->node : NULL;
}

static int
open_node(struct node *node)
{
    for (int i = 0; i < FDS; i++)
        if (!fds[i].node) {
            fds[i].node = node;
            fds[i].machine = sim_machine();
            fds[i].losses = disks->devices[node->device].losses;
            return FD_FIRST + i;
        }
    return disk_fail(EMFILE);
}

int
sim_openat(int fd, const char *path, int flags, mode_t mode)
{
    char last[NAME_BYTES];
    struct node *directory, *node = disk_lookup(fd, path, &directory, last);

    if (node && (flags & O_TMPFILE) == O_TMPFILE)
        return disk_refuses(node, "create", "") || !disk_has_space(node, 0)
            ? -1
            : open_node(disk_node_new(node, "", S_IFREG | mode));
    if (!node && (errno != ENOENT || !directory || !(flags & O_CREAT)))
        return -1;
    if (node && (flags & O_CREAT) && (flags & O_EXCL))
        return disk_fail(EEXIST);
    if (node && (flags & O_DIRECTORY) && !node_is_directory(node))
        return disk_fail(ENOTDIR);
    if (node && node_is_directory(node) && (flags & O_ACCMODE) != O_RDONLY)
        return disk_fail(EISDIR);
    if (!node) {
        if (disk_refuses(directory, "create", last) || !disk_has_space(directory, 0))
            return -1;
        node = disk_node_new(directory, last, S_IFREG | mode);
    }
    if (flags & O_TRUNC)
        node_resize(node, 0);
    return open_node(node);
}

int
sim_close(int fd)
{
    disk_node(fd);
    fds[fd - FD_FIRST].node = NULL;
    fds[fd - FD_FIRST].lock = 0;
    return 0;
}

void
sim_disk_release(unsigned machine)
{
    for (int i = 0; i < FDS; i++)
        if (fds[i].node && fds[i].machine == machine)
            sim_close(FD_FIRST + i);
}

/*
 * Lock like flock(), without waiting.  If a change of the lock is refused, the descriptor also
 * loses the old lock.
 */
int
sim_lock(int fd, int how)
{
    const struct node *node = disk_node(fd);

    if (how == DISK_MARK)
        return 0; /* only the gateway looks for marks */
    fds[fd - FD_FIRST].lock = 0;
    for (int i = 0; i < FDS && how != LOCK_UN; i++)
        if (fds[i].node == node && (fds[i].lock == LOCK_EX || (fds[i].lock && how == LOCK_EX)))
            return disk_fail(EWOULDBLOCK);
    fds[fd - FD_FIRST].lock = how == LOCK_UN ? 0 : how;
    return 0;
}
