#ifndef CLIENT_TREE_METADATA_XATTR_H
#define CLIENT_TREE_METADATA_XATTR_H

/*
 * xattr - the extended attributes of an open file or directory. Unlike with fgetxattr() and its
 * kin, the descriptor may be one with O_PATH: to open a file for reading would need the right to read
 * it, and would break the lease of a Samba client.
 *
 * Each function returns 0 or an errno.
 */

#include "base/bytes.h"

/* Replace `names` by all names, each with a NUL. A file system without attributes has none. */
int xattr_list(int fd, struct bytes *names);
int xattr_get(int fd, const char *name, struct bytes *value); /* replaces `value` */
int xattr_set(int fd, const char *name, struct view value);
int xattr_remove(int fd, const char *name);

#endif
