#ifndef TRANSPORT_FOLDER_H
#define TRANSPORT_FOLDER_H

/*
 * folder - the numbers and formats on which the server, the commands and the *watchers* agree. A
 * watcher is the client that copies a watched folder to the primary. It reports its state in the
 * message FOLDER_REPORT. A command sends FOLDERS, and gets a FOLDER for each watched folder
 * (transport/messages/client.def).
 */

#include <inttypes.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

/* What a command asks for in FOLDERS. */
enum folder_order {
    FOLDER_LIST,             /* only describe the folders */
    FOLDER_FLUSH,            /* send all changes now */
    FOLDER_ACCEPT,           /* carry out the removals and overwrites that wait for the operator */
    FOLDER_CONFIRM_EXCLUDES, /* the operator agrees to the present excludes */
    FOLDER_FORGET,           /* a recovered copy needs no watcher */
    FOLDER_ORDERS
};
/*
 * A watcher is STARTING while the server still expects its first report, and SILENT if it is
 * overdue.
 */
enum watcher_state { WATCHER_SILENT, WATCHER_STARTING, WATCHER_ALIVE };

/* How often a watcher reports when busy and when idle, and how long it may go without a report. */
enum { FOLDER_REPORT_MS = 1000, FOLDER_REPORT_AT_REST_MS = 5000, FOLDER_SILENCE_MS = 15000 };
/*
 * In place of the time at which a folder's copy was last up to date: it has not been since the
 * server's start.
 */
enum { FOLDER_NEVER_CURRENT = 1 };
enum { FOLDER_TROUBLE_BYTES = 768, FOLDER_LIST_BYTES = 4096 }; /* a sentence; a list of paths */
enum { FOLDER_FETCH_MS = 10000 }; /* for a watcher's answer to a FETCH */
enum { FOLDER_FREE_PERCENT = 5 }; /* of the primary's disk; a watcher leaves this part free */

/*
 * A *baseline* records the file systems that a folder's copy was made from, so that a missing mount
 * is not taken for a removal. It has a line for the top directory, with the path "", and one for
 * each mount: an identity and a path.
 */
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

/* Return the number by which the server tells this machine from others. Never 0. */
uint64_t folder_this_machine(void);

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
