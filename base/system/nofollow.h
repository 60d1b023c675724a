#ifndef BASE_SYSTEM_NOFOLLOW_H
#define BASE_SYSTEM_NOFOLLOW_H

/*
 * nofollow - opens the files of a tree that other users can change.
 *
 * Any name in such a tree can become a symbolic link between a listing and the read. So these
 * functions start at the descriptor of the tree's top, and follow no link in any part of the path.
 * A path is relative and has no "..". A failure is -1 or false, with errno.
 *
 * Reading through these descriptors keeps the access time, if the kernel lets us: it does for the owner,
 * and with CAP_FOWNER.
 */

#include <dirent.h>
#include <stdbool.h>
#include <sys/stat.h>

/* Open a path; "" is the directory. Also works in a sandbox or kernel without openat2(). */
int nofollow_open(int directory, const char *path, int flags);

/* Open a regular file for reading. Never waits for the writer of a pipe. */
int nofollow_open_file(int directory, const char *path);

/* Open a path that the user has typed for reading. These two do follow links. */
int nofollow_open_typed(const char *path, int flags);
DIR *nofollow_list_typed(const char *path);

/* Like lstat(). A link in place of a parent is ENOTDIR. */
bool nofollow_stat(int directory, const char *path, struct stat *);

/*
 * Open the top of a tree with O_PATH, from any path. Follows a link only if it and its directory
 * belong to root, to this process's user, or to `trusted`. Any other link is ELOOP.
 */
int nofollow_open_top(const char *path, uid_t trusted);

/* Return true for a link that nofollow_open_top() follows without any `trusted` user. */
bool nofollow_is_trusted_link(int directory, const char *name);

/* Open a directory with O_PATH, from an absolute path without any link. */
int nofollow_open_absolute(const char *path);

#endif
