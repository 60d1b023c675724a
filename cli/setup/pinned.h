#ifndef CLI_SETUP_PINNED_H
#define CLI_SETUP_PINNED_H

/*
 * pinned - a directory that root works in, although another user may control the way to it.
 *
 * Such a user can put a symbolic link into the path, before the command or while it runs. So root
 * opens the directory once, and follows her links only to her own directories, as `get` does. Code
 * that works with paths then uses /proc/self/fd/N, which leads to the open directory whatever
 * happens to its name.
 *
 * Other users simply get the ordinary path. So does root on a machine without /proc.
 */

#include "base/outcome.h"

#include <sys/types.h>

struct pinned {
    int fd;     /* -1: not open */
    char *name; /* the absolute path, for people */
    char *path; /* the path for system calls */
};

/* Open a directory. The path may be as the user has typed it. Close it also after a failure. */
enum outcome pinned_open(struct pinned *, const char *path, struct report *);
/* The same, but create the missing directories, for `owner` unless that is OWNER_UNCHANGED. */
enum outcome pinned_make(struct pinned *, const char *path, mode_t, uid_t owner, struct report *);
/* Open a directory in an open one for reading, and follow no link. False: see errno. */
bool pinned_open_below(struct pinned *, const struct pinned *parent, const char *name);
/* Only refuse a path with a link that root must not follow. The directory need not exist. */
enum outcome pinned_check_way(const char *path, struct report *);

/* Return a copy of the text that has `name` wherever it had the directory's path. */
char *pinned_reword(const struct pinned *, const char *text, const char *name);
/* Close the directory, and return the outcome. The report of a failure gets the ordinary path. */
enum outcome pinned_close(struct pinned *, enum outcome, struct report *);

#endif
