/*
 * A stamp has three parts of 20 bits: the id in the disk's marker, the id of this boot, and the
 * number that Linux gives a block device each time it is plugged in. That number starts anew with
 * each boot, so a disk that leaves and returns while the machine is off looks as if it had stayed.
 */
#include "actors/backup/presence.h"

#include "backends/place/marker.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"

#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>
#include <xxhash.h>

#ifndef STATX_MNT_ID_UNIQUE
#define STATX_MNT_ID_UNIQUE 0x4000U /* since Linux 6.8; before that, the ids of mounts are reused */
#endif

enum { PART_BITS = 20, PART_MASK = (1 << PART_BITS) - 1 };

/* Hash the first line of a file, which is an id or a number. 0: there is no such file. */
static uint64_t
hash_first_line(const char *path)
{
    char *text = disk_read_file(path, PLACE_ID_BYTES, NULL);
    const uint64_t hash = text ? XXH3_64bits(text, strcspn(text, "\n")) % PART_MASK + 1 : 0;

    free(text);
    return hash;
}

static uint64_t
make_stamp(const char *marker, const struct statx *found)
{
    const uint64_t id = hash_first_line(marker);
    uint64_t plugged = 0;
    char path[64];

    for (int is_partition = 0; is_partition < 2 && plugged == 0; is_partition++) {
        snprintf(path, sizeof path, "/sys/dev/block/%u:%u/%sdiskseq", found->stx_dev_major,
            found->stx_dev_minor, is_partition ? "../" : "");
        plugged = hash_first_line(path);
    }
    if (id == 0)
        return SIGHTING_GONE;
    return (id << PART_BITS | hash_first_line("/proc/sys/kernel/random/boot_id")) << PART_BITS |
        plugged;
}

bool
presence_shows_trip(uint64_t earlier, uint64_t later)
{
    const bool is_other_disk = earlier >> 2 * PART_BITS != later >> 2 * PART_BITS;
    const bool is_same_boot = earlier >> PART_BITS == later >> PART_BITS;

    return is_other_disk || (is_same_boot && earlier != later);
}

/*
 * Return true if the last mount above the directory is an automounter's. A look would then mount the
 * disk again, just as its owner is about to pull it.
 */
static bool
would_automount(const char *directory)
{
    FILE *mounts = setmntent("/proc/self/mounts", "re");
    char line[2 * PATH_MAX];
    struct mntent mount;
    bool would = false;

    while (mounts && getmntent_r(mounts, &mount, line, sizeof line))
        if (strcmp(directory, mount.mnt_dir) == 0 ||
            path_is_under(view_of(directory), view_of(mount.mnt_dir)))
            would = strcmp(mount.mnt_type, "autofs") == 0;
    if (mounts)
        endmntent(mounts);
    return would;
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
    const bool was_there = self->sighting >= SIGHTING_STAMP_MIN;
    char *marker = memory_print("%s" PLACE_MARKER, directory);
    struct statx found;
    const bool is_there = !would_automount(directory) &&
        statx(AT_FDCWD, marker, 0, STATX_MTIME | STATX_MNT_ID_UNIQUE, &found) == 0;
    const uint64_t marker_ns =
        is_there ? (uint64_t) found.stx_mtime.tv_sec * 1000000000 + found.stx_mtime.tv_nsec : 0;

    if (!is_there || (was_there && has_been_away(self, &found))) {
        presence_forget(self);
        self->sighting = SIGHTING_GONE;
    } else if (!was_there || marker_ns != self->marker_ns) {
        if (self->events == 0)
            watch(self, directory);
        self->sighting = make_stamp(marker, &found);
        self->mount = found.stx_mnt_id;
        self->marker_ns = marker_ns;
    }
    free(marker);
}

void
presence_forget(struct presence *self)
{
    if (self->events > 0)
        close(self->events);
    *self = (struct presence){ .sighting = SIGHTING_NONE };
}
