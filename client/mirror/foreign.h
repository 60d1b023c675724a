#ifndef CLIENT_MIRROR_FOREIGN_H
#define CLIENT_MIRROR_FOREIGN_H

/*
 * foreign - recognises the directories below a watched folder that its user probably does not want
 * copied: a mount of another machine or of a cloud, which may be of any size, and a snapshot, which
 * repeats the folder. watch/left_out.c decides about them.
 */

#include "conf/places.h"

#include <stdbool.h>

/* Return true if the absolute path is the point of such a mount. Does not touch it, as it may hang. */
bool foreign_is_mount(const struct mounts *, const char *path);

/*
 * Return true if the files at an absolute path can change without an event: on a network file system,
 * in a share of a virtual machine's host, or behind FUSE. Does not touch the path either.
 */
bool foreign_is_shared(const struct mounts *, const char *path);

/* Return true if the path below the top is a read-only subvolume of btrfs. */
bool foreign_is_snapshot(int top_fd, const char *path);

#endif
