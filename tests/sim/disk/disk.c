#include "tests/sim/disk/disk.h"

#include "base/bytes.h"
#include "base/names/path.h"
#include "tests/history/snapshot.h"
#include "tests/sim/disk/disk_internal.h"
#include "tests/sim/runtime/arena.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

/*
 * Offer unnamed files on ordered devices, as ext4 and XFS do.  The other devices test temporary
 * names.
 */
static bool
sim_has_unnamed(int fd)
{
    return disks->devices[disk_node(fd)->device].is_ordered;
}

static bool
sim_may_hold(int fd)
{
    return fd < FD_FIRST + FDS / 4;
}

const struct disk sim_disk = {
    .openat = sim_openat,
    .close = sim_close,
    .pread = sim_pread,
    .pwrite = sim_pwrite,
    .pwritev = sim_pwritev,
    .copy = sim_copy,
    .clone_range = sim_clone_range,
    .truncate = sim_truncate,
    .allocate = sim_allocate,
    .writeout = sim_writeout,
    .datasync = sim_datasync,
    .sync = sim_sync,
    .syncfs = sim_syncfs,
    .stat = sim_stat,
    .statat = sim_statat,
    .mkdirat = sim_mkdirat,
    .renameat = sim_renameat,
    .linkat = sim_linkat,
    .has_unnamed = sim_has_unnamed,
    .may_hold = sim_may_hold,
    .unlinkat = sim_unlinkat,
    .chmod = sim_chmod,
    .utimens = sim_utimens,
    .getxattr = sim_getxattr,
    .setxattr = sim_setxattr,
    .space = sim_space,
    .lock = sim_lock,
    .list = sim_list,
    .list_end = sim_list_end,
};

void
sim_disk_new(struct random *random)
{
    disks = arena_new(sizeof *disks);
    disks->random = random;
    disks->root = disk_node_new(NULL, "", S_IFDIR | 0755);
    for (unsigned i = 0; i < DEVICES_MAX; i++) {
        char name[8];

        snprintf(name, sizeof name, "d%u", i);
        disk_node_new(disks->root, name, S_IFDIR | 0755)->device = i;
    }
    sim_disk_sync_all();
}

void
sim_disk_sync_all(void)
{
    for (unsigned i = 0; i < DEVICES_MAX; i++)
        device_sync(i);
}

struct device *
sim_device(unsigned number)
{
    return &disks->devices[number];
}

/* ---- inspection ------------------------------------------------------------------- */

static const struct node *
find(const char *path)
{
    struct view rest = view_of(path), part;
    const struct node *node = disks->root;

    while (node && path_next(&rest, &part)) {
        char *text = view_dup(part);
        const struct name *name = names_find(node->names, text);

        node = name ? name->node : NULL;
        free(text);
    }
    return node;
}

bool
sim_disk_read(const char *path, struct bytes *content)
{
    const struct node *node = find(path);

    if (!node || node_is_directory(node))
        return false;
    node_read(node, bytes_more(content, node->visible.size), node->visible.size, 0);
    content->length += node->visible.size;
    return true;
}

struct view
sim_disk_xattr(const char *path)
{
    const struct node *node = find(path);

    return node ? node->visible.attributes : view_of("");
}

static void
add_entry(struct snapshot *snapshot, const struct node *node, const char *path)
{
    struct snapshot_entry found = {
        .path = memory_copy(path, strlen(path)),
        .is_directory = node_is_directory(node),
        .mode = node->visible.mode & 07777,
        .hash = "-",
    };

    if (!found.is_directory) {
        char *bytes = memory_new(node->visible.size + 1);

        found.size = node->visible.size;
        node_read(node, bytes, found.size, 0);
        hash_print(bytes, found.size, found.hash);
        free(bytes);
    }
    snapshot_add(snapshot, &found);
}

static void
walk(struct snapshot *snapshot, const struct node *directory, const char *path)
{
    const struct name *name;

    DL_FOREACH(directory->names, name)
    {
        char *below = memory_print("%s/%s", path, name->text);

        if (!snapshot_skips(name->text)) {
            add_entry(snapshot, name->node, below);
            walk(snapshot, name->node, below);
        }
        free(below);
    }
}

void
sim_disk_snapshot(struct snapshot *snapshot, const char *directory)
{
    const int fd = sim_openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY, 0);

    if (fd >= 0) {
        walk(snapshot, disk_node(fd), "");
        sim_close(fd);
    }
    snapshot_sort(snapshot);
}
