/* doctor_mount - finds disks that are not mounted. */

#include "cli/commands/doctor/doctor_checks.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>
#include <unistd.h>

static bool
is_mount_point(const struct mounts *mounts, const char *path)
{
    const struct mount *mount = mounts_find(mounts, path);

    return mount && strcmp(mount->point, path) == 0;
}

/* Find a mount point of /etc/fstab at or above the place, without a mount. */
static char *
find_in_fstab(const struct mounts *mounts, const char *place)
{
    FILE *table = setmntent("/etc/fstab", "re");
    struct mntent *entry;
    char *found = NULL;

    while (table && !found && (entry = getmntent(table)))
        if (entry->mnt_dir[0] == '/' && path_overlaps(view_of(place), view_of(entry->mnt_dir)) &&
            !path_is_under(view_of(entry->mnt_dir), view_of(place)) &&
            !is_mount_point(mounts, entry->mnt_dir))
            found = memory_copy(entry->mnt_dir, strlen(entry->mnt_dir));
    if (table)
        endmntent(table);
    return found;
}

/*
 * Return true if the directory is empty or missing.  A desktop creates the directory only for a
 * mount.
 */
static bool
is_empty(const char *path)
{
    const int directory = disk->openat(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    void *stream = NULL;
    unsigned char type;
    const char *name;
    bool has_no_entry;

    if (directory < 0)
        return errno == ENOENT;
    has_no_entry = disk->list(directory, &stream, &name, &type) == 0;
    disk->list_end(&stream);
    disk->close(directory);
    return has_no_entry;
}

/* An empty directory below these is probably a mount point. */
static const struct {
    const char *path;
    unsigned depth; /* levels down to the disk; some systems have a directory for each user */
} roots[] = { { "/mnt", 1 }, { "/media", 2 }, { "/run/media", 2 } };

static char *
find_empty_below(const char *root, unsigned depth, const char *place)
{
    size_t end = strlen(root);
    char *found = NULL;

    for (; !found && depth > 0 && place[end]; depth--) {
        end += 1 + strcspn(place + end + 1, "/");
        found = memory_copy(place, end);
        if (!is_empty(found)) {
            free(found);
            found = NULL;
        }
    }
    return found;
}

static char *
find_empty(const struct mounts *mounts, const char *place)
{
    const struct mount *mount = mounts_find(mounts, place);

    for (size_t i = 0; i < sizeof roots / sizeof *roots; i++) {
        const struct view root = view_of(roots[i].path);

        if (path_is_under(view_of(place), root) &&
            !(mount && path_is_under(view_of(mount->point), root)))
            return find_empty_below(roots[i].path, roots[i].depth, place);
    }
    return NULL;
}

char *
find_unmounted(const struct resolved_path *resolved, bool *is_listed)
{
    struct mounts mounts;
    char *point;

    if (!resolved->name)
        return NULL;
    mounts_read(&mounts);
    point = find_in_fstab(&mounts, resolved->name);
    *is_listed = point;
    if (!point)
        point = find_empty(&mounts, resolved->name);
    mounts_free(&mounts);
    return point;
}

void
doctor_check_mount(struct doctor *doctor, const struct resolved_path *resolved, const char *label)
{
    bool is_listed;
    char *point = find_unmounted(resolved, &is_listed);

    if (point && is_listed)
        checks_warn(doctor->checks, label, "mount it, or correct the path",
            "%s is in /etc/fstab, and nothing is mounted there", point);
    else if (point)
        checks_warn(doctor->checks, label, "if a disk belongs there, mount it",
            "nothing is mounted at %s", point);
    free(point);
}
