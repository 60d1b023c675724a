#ifndef TRANSPORT_FOLDER_H
#define TRANSPORT_FOLDER_H

/*
 * folder - the values in the messages FOLDERS, FOLDER and FOLDER_REPORT.
 */

#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

enum folder_order {
    FOLDER_LIST,
    FOLDER_FLUSH,
    FOLDER_ACCEPT,
    FOLDER_CONFIRM_EXCLUDES,
    FOLDER_ORDERS
};
enum watcher_state { WATCHER_SILENT, WATCHER_STARTING, WATCHER_ALIVE };

enum { FOLDER_REPORT_MS = 1000, FOLDER_REPORT_AT_REST_MS = 5000, FOLDER_SILENCE_MS = 15000 };
enum { FOLDER_NEVER_CURRENT = 1 }; /* instead of a time: not since the server's start */
enum { FOLDER_TROUBLE_BYTES = 768, FOLDER_LIST_BYTES = 4096 }; /* a sentence; a list of paths */
enum { FOLDER_FREE_PERCENT = 5 }; /* of the primary's disk; a watcher leaves this part free */

/* A baseline has a line for the top, with the path "", and for each mount: an identity and a path. */
#define FOLDER_BASELINE_LINE "%" PRIx64 " %s\n"
enum { FOLDER_BASELINE_BYTES = 16384 }; /* further mounts are not remembered */

/* Cut the next line off a baseline. False at its end. */
static inline bool
folder_baseline_next(char **rest, uint64_t *identity, const char **path)
{
    char *line = strsep(rest, "\n"), *end;

    if (!*rest)
        return false;
    *identity = strtoull(line, &end, 16);
    *path = end + (*end == ' ');
    return true;
}

/* Return the bytes that watchers may use on a disk. Some file systems count no blocks. */
static inline uint64_t
folder_free_bytes(const struct statvfs *space)
{
    const uint64_t reserved = space->f_blocks / 100 * FOLDER_FREE_PERCENT;

    if (space->f_blocks == 0)
        return UINT64_MAX;
    return space->f_bavail > reserved ? (space->f_bavail - reserved) * space->f_frsize : 0;
}

#endif
