#ifndef CLI_KNARR_LOCAL_H
#define CLI_KNARR_LOCAL_H

/*
 * local - the user's own files: names, times, modes, and errors in the form of the server's errors.
 */

#include "client/knarr.h"

#include <sys/stat.h>

/* An entry of a local tree, for base/system/nofollow.h. */
struct tree_file {
    int top_fd;
    const char *below; /* the path from the top */
    const char *path;  /* the whole path, only for messages */
};

/*
 * Fill the result with an error such as "FILE cannot be ACT: No such file or directory".  In
 * local_target.c, because knarrd links local.c, and has its own function of this name.
 */
enum knarr_outcome local_failed(struct knarr_result *, const char *file, const char *act,
    int error);

/* Return the part of a path or URI after the last slash; the whole text if that part is empty. */
const char *local_name(const char *path);

/* Return the modification time (base/mtime.h); never 0, because 0 means "now" for the server. */
uint64_t local_mtime_ns(const struct stat *);
/* Fill and return the argument of utimensat() for a modification time; 0: no change. */
const struct timespec *local_times(uint64_t mtime_ns, struct timespec times[2]);
/* Set the permission bits, and keep the other bits, such as set-group-id.  False: see errno. */
bool local_set_mode(const char *path, uint32_t mode);
/*
 * Give a new entry the owner and the group of the entry that it will replace, as far as this user
 * may. `fd` and `name` are as for fchownat(); with the name "", `fd` is the new file.
 */
void local_keep_owner(int fd, const char *name, const char *replaced);
/* While this is set, an entry that replaces nothing gets the owner and the group of its directory. */
void local_inherit_owners(bool);
bool local_make_directory(const char *path, mode_t); /* false: see errno */
/* Replace a file or a link by a symbolic link in one step.  Return 0 or an errno. */
int local_make_link(const char *target, const char *path, uint64_t mtime_ns);

bool local_is_directory(const char *path); /* follows links */
bool local_is_link(const char *path);
/* Return true if the path leads to an entry with another name: "a" for "A" on exFAT. */
bool local_is_alias(const char *path);
#define LOCAL_ALIAS "%s is not fetched: the local disk cannot tell %s from another name"

/*
 * Return a number that changes with every change of a file. No program can set the number back.
 * Never 0.
 */
uint64_t local_stamp(const struct stat *);

/*
 * interrupt - the last actions before SIGINT, SIGTERM or SIGHUP end the program.
 *
 * A signal that the caller of the program ignores, as with nohup, stays ignored.  Both texts must
 * stay valid until the next call.
 */

void interrupt_remove(const char *path); /* a temporary file; NULL: no file */
void interrupt_print(const char *text);  /* on stderr */

#endif
