/*
 * The id of an attachment is a hash of the id in the disk's marker, the id of this boot, and the
 * number that Linux gives a block device each time it is plugged in.
 *
 * Nothing tells us what happened to a disk while the machine was off, so a new boot counts as a
 * trip. If that is wrong, the disk gets its changes early. With the opposite guess, a disk that has
 * returned would get nothing for all its away_days, while the status says OK.
 */
#include "actors/backup/core/presence.h"

#include "backends/place/marker.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>
#include <xxhash.h>

#ifndef STATX_MNT_ID_UNIQUE
#define STATX_MNT_ID_UNIQUE 0x4000U /* since Linux 6.8; before that, the ids of mounts are reused */
#endif

/* Hash the first line of a file, which is an id or a number. 0: there is no such file. */
static uint64_t
hash_first_line(const char *path)
{
    char *text = disk_read_file(path, PLACE_ID_BYTES, NULL);
    const uint64_t hash = text ? XXH3_64bits(text, strcspn(text, "\n")) : 0;

    free(text);
    return hash;
}

static uint64_t
hash_device_file(const struct statx *found, const char *name)
{
    char path[64];

    snprintf(path, sizeof path, "/sys/dev/block/%u:%u/%s", found->stx_dev_major,
        found->stx_dev_minor, name);
    return hash_first_line(path);
}

static uint64_t
attachment_id(const char *marker, const struct statx *found)
{
    const uint64_t id = hash_first_line(marker);
    uint64_t plugged = hash_device_file(found, "diskseq");

    if (plugged == 0) /* for a partition, the number is in the directory of its disk */
        plugged = hash_device_file(found, "../diskseq");
    if (id == 0)
        return DISK_STATE_GONE;
    /* The catalog's numbers are signed. */
    return (id ^ hash_first_line("/proc/sys/kernel/random/boot_id") ^ plugged) >> 1 |
        DISK_STATE_PRESENT_MIN;
}

/*
 * Return true if the last mount above the directory is an automounter's. A look would then mount
 * the disk again, just as its owner is about to pull it. We read the table only after it has
 * changed.
 */
static bool
would_automount(struct presence *self, const char *directory)
{
    char line[2 * PATH_MAX];
    struct mntent mount;

    if (self->mounts && poll(&(struct pollfd){ fileno(self->mounts), POLLPRI, 0 }, 1, 0) == 0)
        return self->awaits_automount;
    if (self->mounts)
        endmntent(self->mounts);
    self->mounts = setmntent("/proc/self/mounts", "re");
    self->awaits_automount = false;
    while (self->mounts && getmntent_r(self->mounts, &mount, line, sizeof line))
        if (strcmp(directory, mount.mnt_dir) == 0 ||
            path_is_under(view_of(directory), view_of(mount.mnt_dir)))
            self->awaits_automount = strcmp(mount.mnt_type, "autofs") == 0;
    return self->awaits_automount;
}

/* Unlike an open file, a watch does not keep the disk busy. It always reports an unmount. */
static void
watch(struct presence *self, const char *directory)
{
    const int events = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);

    if (events > 0) {
        self->events = events;
        inotify_add_watch(events, directory, IN_MOVE_SELF | IN_DELETE_SELF);
    }
}

static void
unwatch(struct presence *self)
{
    if (self->events > 0)
        close(self->events);
    self->events = 0;
}

static bool
has_been_away(const struct presence *self, const struct statx *found)
{
    char event[sizeof(struct inotify_event) + NAME_MAX + 1];

    return found->stx_mnt_id != self->mount ||
        (self->events > 0 && read(self->events, event, sizeof event) > 0);
}

/* We read the marker only when it is new to us, so the disk can sleep. */
void
presence_look(struct presence *self, const char *directory)
{
    const bool was_there = self->disk_state >= DISK_STATE_PRESENT_MIN;
    char *marker = memory_print("%s" PLACE_MARKER, directory);
    struct statx found;
    const bool is_there = !would_automount(self, directory) &&
        statx(AT_FDCWD, marker, 0, STATX_MTIME | STATX_MNT_ID_UNIQUE, &found) == 0;
    const uint64_t marker_ns =
        is_there ? (uint64_t) found.stx_mtime.tv_sec * 1000000000 + found.stx_mtime.tv_nsec : 0;

    if (!is_there || (was_there && has_been_away(self, &found))) {
        unwatch(self);
        self->disk_state = DISK_STATE_GONE;
    } else if (!was_there || marker_ns != self->marker_ns) {
        if (self->events == 0)
            watch(self, directory);
        self->disk_state = attachment_id(marker, &found);
        self->mount = found.stx_mnt_id;
        self->marker_ns = marker_ns;
    }
    free(marker);
}

void
presence_forget(struct presence *self)
{
    unwatch(self);
    if (self->mounts)
        endmntent(self->mounts);
    *self = (struct presence){ .disk_state = DISK_STATE_UNKNOWN };
}
