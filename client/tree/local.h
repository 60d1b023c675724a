#ifndef CLIENT_TREE_LOCAL_H
#define CLIENT_TREE_LOCAL_H

/*
 * local - helpers for the user's own files, which the mirror library (frontend.h) and the commands
 * copy to and from the server. They handle names, times, modes and links, and report a local error
 * in a struct knarr_result, just like an error of the server.
 */

#include "client/knarr.h"

#include <dirent.h>
#include <limits.h>
#include <sys/stat.h>

/*
 * Names an entry of a local tree by the tree's open root, its *top*, and a relative path. This lets
 * base/system/nofollow.h reach the entry without following a symbolic link.
 */
struct tree_file {
    int top_fd;
    const char *below; /* the path from the top */
    const char *path;  /* the whole path, only for messages */
};

/* Fill the result with an error such as "FILE cannot be ACT: No such file or directory". */
enum knarr_outcome local_refuse(struct knarr_result *, const char *file, const char *act,
    int error);

/* Return the part of a path or URI after the last slash; the whole text if that part is empty. */
const char *local_name(const char *path);

/* Return the modification time (base/mtime.h); never 0, because 0 means "now" for the server. */
uint64_t local_mtime_ns(const struct stat *);
/* Fill and return the argument of utimensat() for a modification time; 0: no change. */
const struct timespec *local_times(uint64_t mtime_ns, struct timespec times[2]);

/* The pieces from which the writer (writer.h) is made. */

/*
 * Raise our limit of open files as far as we may, and return how many of the `wanted` files we can
 * then write at once, with their directories and connections. At least 1.
 */
size_t local_files_at_once(size_t wanted);
/*
 * Open a directory that the user has typed, with O_PATH. Root follows another user's link only to a
 * directory of that user; otherwise errno is ELOOP.
 */
int local_open_top(const char *path);
/* Open the directory of an entry with O_PATH, without following a link. -1: see errno. */
int local_open_parent(struct tree_file);
/*
 * Return a hidden, random name with this end. The caller frees it. No upload takes such a file,
 * and the server would refuse it.
 */
char *local_temporary_name(const char *suffix);
bool local_is_temporary(const char *name);

/* Give a new file the owner and the group of the entry that it will replace, if this user may. */
void local_keep_owner(int fd, int directory, const char *replaced);
/* The two steps of that. `replaced` may be NULL. False: the new entry stays ours. */
bool local_find_owner(int directory, const char *replaced, struct stat *model);
void local_give_owner(int fd, const struct stat *model);
/*
 * While this is set, an entry that replaces nothing gets the owner and the group of its directory.
 */
void local_inherit_owners(bool);
/*
 * Create a directory unless it exists, and open it with O_PATH. -1: see errno. Unless `*is_new`, it may
 * be anybody's, and must not be given away.
 */
int local_create_directory(int parent, const char *name, mode_t, bool *is_new);
/* Likewise one that is closed to all but us, or if we are root, to all but the model's owner. */
int local_make_private_directory(int parent, const char *name, const struct stat *model);
/* Remove a file or a link. Return 0 or an errno. */
int local_remove(struct tree_file);

/* Begin to list an open directory; or NULL. End with closedir(). */
DIR *local_open_listing(int directory);
/* Return the next name other than "." and "..", or NULL. The stream may be NULL. */
const char *local_next_name(DIR *);

bool local_is_directory(const char *path); /* follows links */
bool local_is_link(const char *path);
/* Read the target and the status of a link, like readlink() and lstat(). */
ssize_t local_read_link(struct tree_file, char target[PATH_MAX], struct stat *);
bool local_is_same(const struct stat *, const struct stat *); /* the same inode */
/* Return true if the path leads to an entry with another name: "a" for "A" on exFAT. */
bool local_is_alias(const char *path);
#define LOCAL_LINK_IN_THE_WAY "a symbolic link is in the way"
#define LOCAL_ALIAS "%s is not fetched: the local disk cannot tell %s from another name"

/*
 * Return a file's *stamp*, a number that changes with every change of the file. Unlike the
 * modification time, no program can set it back. Never 0.
 */
uint64_t local_stamp(const struct stat *);

/*
 * interrupt - the last actions before SIGINT, SIGTERM or SIGHUP end the program.
 *
 * A signal that the caller of the program ignores, as with nohup, stays ignored.  Names and the text
 * are not copied, and must stay valid as long as they apply.
 */

void interrupt_remove(int directory, const char *name); /* one of a few hundred temporary files */
void interrupt_keep(const char *name);                  /* takes that back, by the same pointer */
void interrupt_print(const char *text);                 /* on stderr */
/* Let an interrupt wait until each call with true has had its call with false. */
void interrupt_defer(bool);

#endif
