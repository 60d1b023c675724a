#ifndef BACKENDS_PLACE_FILE_WATCH_H
#define BACKENDS_PLACE_FILE_WATCH_H

/*
 * file_watch - notices that a file has changed or gone, without waking a disk that sleeps. A backup
 * watches its ID file and its manifest with it.
 *
 * A read would write the time of access. Even a stat reads the disk, after the kernel has dropped
 * the name from its cache. So the watch holds a descriptor: the kernel then keeps the inode and all
 * names on the way, and answers from memory. Unlike inotify, this also works on a network share.
 * A file that can no longer be opened for reading counts as changed.
 *
 * Start with zeros. Stop the watch before you replace the file: NFS renames a file that is in use.
 */

#include <stdbool.h>
#include <sys/stat.h>

struct file_watch {
    char *path; /* NULL: stopped */
    int directory, fd;
    struct stat known;
};

/* Watch the present file. `path` is absolute within the directory. False: the watch is stopped. */
bool file_watch_start(struct file_watch *, int directory, const char *path);
void file_watch_stop(struct file_watch *);

enum file_state { FILE_UNWATCHED, FILE_UNCHANGED, FILE_CHANGED };

enum file_state file_watch_state(const struct file_watch *);

#endif
