#ifndef TRANSPORT_FOLDER_H
#define TRANSPORT_FOLDER_H

/*
 * folder - the values in the messages FOLDERS, FOLDER and FOLDER_REPORT.
 */

#include <stdint.h>
#include <sys/statvfs.h>

enum folder_order { FOLDER_LIST, FOLDER_FLUSH, FOLDER_ACCEPT, FOLDER_ORDERS };
enum watcher_state { WATCHER_SILENT, WATCHER_STARTING, WATCHER_ALIVE };

enum { FOLDER_REPORT_MS = 1000, FOLDER_REPORT_AT_REST_MS = 5000, FOLDER_SILENCE_MS = 15000 };
enum { FOLDER_NEVER_CURRENT = 1 }; /* instead of a time: not since the server's start */
enum { FOLDER_TROUBLE_BYTES = 768, FOLDER_LIST_BYTES = 4096 }; /* a sentence; a list of paths */
enum { FOLDER_FREE_PERCENT = 5 }; /* of the primary's disk; a watcher leaves this part free */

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
