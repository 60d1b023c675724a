#ifndef BASE_SYSTEM_MOUNT_H
#define BASE_SYSTEM_MOUNT_H

/*
 * mount - tells whether a mount keeps us from changing a file.
 *
 * A container gets its settings and keys through read-only volumes, or as files that are mounted by
 * themselves. Such a file may be writable, but no rename can replace it.
 *
 * These functions follow links, and find no obstacle at a path that does not exist.
 */

#include <stdbool.h>

bool mount_is_read_only(const char *path);

/* Return why the file cannot be replaced, as words that follow "because"; or NULL. */
const char *mount_obstacle(const char *file);

#endif
