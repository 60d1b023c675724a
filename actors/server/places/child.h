#ifndef ACTORS_SERVER_PLACES_CHILD_H
#define ACTORS_SERVER_PLACES_CHILD_H

/*
 * child - uses a child process for work that may hang, as when `knarr doctor` inspects a place.
 *
 *     parent ──child_start──▶ child: opens the place, prints lines
 *        ▲                      │
 *        └───children_receive───┘ a pipe
 *
 * A system call on a dead NFS server returns when the NFS server is back.  Until then no signal
 * ends the process.  So the doctor opens places in child processes only.  A child that is silent
 * for too long is killed and left behind, and Ctrl-C ends the command at once.
 *
 * The parent must have no threads, and so no ZeroMQ sockets: a fork copies locks, but not the
 * threads that hold them.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum child_end { CHILD_CRASHED, CHILD_SUCCEEDED, CHILD_FAILED, CHILD_TIMED_OUT };

struct child {
    const void *about;    /* free for the parent's use */
    int timeout_ms;       /* without output */
    int later_timeout_ms; /* replaces that once the child has sent a line; 0: no change */

    enum child_end end; /* after children_receive */

    /* Private. */
    pid_t pid;
    int output;
    uint64_t until_ms;
    char *received;
    size_t length;
};

/* Allocate zeroed shared memory for the results of children. The memory is never freed. */
void *child_share(size_t bytes);

/* Run `work` in a new process. `work` prints lines of text to stdout, and returns its success. */
void child_start(struct child *, bool (*work)(void *context), void *context);
/* Pass on each line.  Returns when each child has ended or was left behind. */
void children_receive(struct child *, size_t count,
    void (*on_line)(void *context, const char *line), void *context);

#endif
