/*
 * disk_names - the calls on the names and the metadata of simulated files.
 */

#include "tests/sim/disk/disk_internal.h"

#include "base/attributes.h"
#include "base/memory.h"
#include "base/sums/sums.h"
#include "tests/sim/runtime/arena.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

/* ---- names -------------------------------------------------------------------------------- */

static void
describe(const struct node *node, struct stat *found)
{
    *found = (struct stat){
        .st_dev = 1 + node->device,
        .st_ino = 1 + node->number,
        .st_mode = node->visible.mode,
        .st_nlink = node->links,
        .st_size = (off_t) node->visible.size,
        .st_blocks = (blkcnt_t) ((node->visible.size + S_BLKSIZE - 1) / S_BLKSIZE),
        .st_mtim = node->visible.mtime,
        .st_ctim = node->visible.ctime,
    };
}

int
sim_stat(int fd, struct stat *found)
{
    describe(disk_node(fd), found);
    return 0;
}

int
sim_statat(int fd, const char *path, struct stat *found)
{
    char last[NAME_BYTES];
    struct node *directory;
    const struct node *node = disk_lookup(fd, path, &directory, last);

    if (!node)
        return -1;
    disk_take_time(node, CALL_NS);
    describe(node, found);
    return 0;
}

int
sim_mkdirat(int fd, const char *path, mode_t mode)
{
    char last[NAME_BYTES];
    struct node *directory;

    if (disk_lookup(fd, path, &directory, last))
        return disk_fail(EEXIST);
    if (!directory || errno != ENOENT || disk_refuses(directory, "mkdir", last) ||
        !disk_has_space(directory, 0))
        return -1;
    disk_node_new(directory, last, S_IFDIR | mode);
    return 0;
}

static bool
is_above(const struct node *above, const struct node *node)
{
    const struct name *name;

    if (above == node)
        return true;
    DL_FOREACH(above->names, name)
    {
        if (node_is_directory(name->node) && is_above(name->node, node))
            return true;
    }
    return false;
}

/* Return 0, or the reason why `node` cannot replace `there`. */
static int
find_obstacle(const struct node *node, const struct node *there, const struct node *directory)
{
    if (node_is_directory(node) && is_above(node, directory))
        return EINVAL;
    if (!there)
        return 0;
    if (node_is_directory(there) && !node_is_directory(node))
        return EISDIR;
    if (!node_is_directory(there) && node_is_directory(node))
        return ENOTDIR;
    return node_is_directory(there) && there->names ? ENOTEMPTY : 0;
}

int
sim_renameat(int from_fd, const char *from, int to_fd, const char *to)
{
    char from_name[NAME_BYTES], to_name[NAME_BYTES];
    struct node *from_directory, *to_directory, *there;
    struct node *node = disk_lookup(from_fd, from, &from_directory, from_name);
    int obstacle;

    if (!node)
        return -1;
    there = disk_lookup(to_fd, to, &to_directory, to_name);
    if (!to_directory)
        return -1;
    if (to_directory->device != node->device)
        return disk_fail(EXDEV);
    if (node == there)
        return 0;
    obstacle = find_obstacle(node, there, to_directory);
    if (obstacle)
        return disk_fail(obstacle);
    if (disk_refuses(to_directory, "rename", to_name))
        return -1;
    names_change(node, (struct slot){ from_directory, arena_text(from_name) },
        (struct slot){ to_directory, arena_text(to_name) });
    return 0;
}

int
sim_linkat(int from_fd, const char *from, int to_fd, const char *to)
{
    char from_name[NAME_BYTES], to_name[NAME_BYTES];
    struct node *from_directory, *to_directory;
    struct node *node = disk_lookup(from_fd, from, &from_directory, from_name);

    if (!node)
        return -1;
    if (disk_lookup(to_fd, to, &to_directory, to_name))
        return disk_fail(EEXIST);
    if (!to_directory || disk_refuses(to_directory, "link", to_name))
        return -1;
    names_change(node, (struct slot){ NULL, NULL },
        (struct slot){ to_directory, arena_text(to_name) });
    return 0;
}

int
sim_unlinkat(int fd, const char *path, int flags)
{
    char last[NAME_BYTES];
    struct node *directory, *node = disk_lookup(fd, path, &directory, last);
    const bool wants_directory = flags & AT_REMOVEDIR;

    if (!node)
        return -1;
    if (node_is_directory(node) != wants_directory)
        return disk_fail(wants_directory ? ENOTDIR : EISDIR);
    if (node->names)
        return disk_fail(ENOTEMPTY);
    if (disk_refuses(directory, "remove", last))
        return -1;
    names_change(node, (struct slot){ directory, arena_text(last) }, (struct slot){ NULL, NULL });
    if (node->links == 0) { /* only written bytes were counted, and no reserved space or holes */
        uint64_t *used = &disks->devices[node->device].used_bytes;

        *used -= *used < node->visible.size ? *used : node->visible.size;
    }
    return 0;
}

int
sim_chmod(int fd, mode_t mode)
{
    struct node *node = disk_node(fd);

    if (disk_refuses(node, "chmod", ""))
        return -1;
    node->visible.mode = (node->visible.mode & S_IFMT) | (mode & 07777);
    return 0;
}

int
sim_utimens(int fd, const struct timespec times[2])
{
    struct node *node = disk_node(fd);

    if (disk_refuses(node, "utimens", ""))
        return -1;
    if (times[1].tv_nsec == UTIME_NOW)
        node_touch(node);
    else if (times[1].tv_nsec != UTIME_OMIT)
        node->visible.mtime = times[1];
    return 0;
}

/* A simulated file has room for two extended attributes. NULL: any other name. */
static struct view *
xattr_of(struct node *node, const char *name)
{
    if (strcmp(name, SUMS_XATTR) == 0)
        return &node->visible.sums;
    return strcmp(name, ATTRIBUTES_XATTR) == 0 ? &node->visible.attributes : NULL;
}

ssize_t
sim_getxattr(int fd, const char *name, void *into, size_t capacity)
{
    const struct view *value = xattr_of(disk_node(fd), name);

    if (!value || !value->at)
        return disk_fail(ENODATA);
    if (value->length > capacity)
        return disk_fail(ERANGE);
    memcpy(into, value->at, value->length);
    return (ssize_t) value->length;
}

int
sim_setxattr(int fd, const char *name, const void *from, size_t bytes)
{
    struct node *node = disk_node(fd);
    struct view *value = xattr_of(node, name);

    if (!value)
        return disk_fail(ENOTSUP);
    if (disk_refuses(node, "setxattr", name))
        return -1;
    *value = (struct view){ memcpy(arena_new(bytes + 1), from, bytes), bytes };
    return 0;
}

int
sim_space(int fd, struct statvfs *found)
{
    const struct device *device = disk_device(disk_node(fd));
    const uint64_t capacity = device->capacity_bytes ? device->capacity_bytes : (uint64_t) 1 << 40;
    const uint64_t left = capacity > device->used_bytes ? capacity - device->used_bytes : 0;

    *found = (struct statvfs){
        .f_bsize = PAGE_BYTES,
        .f_frsize = PAGE_BYTES,
        .f_blocks = capacity / PAGE_BYTES,
        .f_bfree = left / PAGE_BYTES,
        .f_bavail = left / PAGE_BYTES,
        .f_files = NODES_MAX,
        .f_ffree = NODES_MAX / 2,
        .f_favail = NODES_MAX / 2,
    };
    return 0;
}

/* ---- listings ------------------------------------------------------------------------------ */

struct stream {
    size_t count, next;
    const struct name *at[]; /* the names at the start, in random order */
};

static struct stream *
stream_open(const struct node *directory)
{
    const struct name *name;
    struct stream *stream;
    size_t count = 0;

    DL_COUNT(directory->names, name, count);
    stream = memory_new(sizeof *stream + count * sizeof *stream->at);
    DL_FOREACH(directory->names, name)
    {
        const size_t at = random_below(disks->random, stream->count + 1);

        stream->at[stream->count++] = stream->at[at];
        stream->at[at] = name;
    }
    return stream;
}

void
sim_list_end(void **stream)
{
    free(*stream);
    *stream = NULL;
}

int
sim_list(int fd, void **opened, const char **name, unsigned char *type)
{
    struct stream *stream = *opened;
    const struct node *directory = disk_node(fd);

    if (!stream)
        *opened = stream = stream_open(directory);
    disk_take_time(directory, CALL_NS);
    while (stream->next < stream->count) {
        const struct name *found = stream->at[stream->next++];

        if (names_find(directory->names, found->text) != found)
            continue;
        *name = found->text;
        *type = node_is_directory(found->node) ? DT_DIR : DT_REG;
        return 1;
    }
    sim_list_end(opened);
    return 0;
}
