#ifndef CLI_OUTPUT_DELAY_H
#define CLI_OUTPUT_DELAY_H

/*
 * delay - explains on stderr why backups take long while a command waits for them, and shows their
 * progress.
 *
 * The command's connection is busy until the answer comes, so a child process asks on a second
 * connection.  The child starts before the command connects, because ZeroMQ's threads do not
 * survive a fork.  The child ends with the command.
 */

#include "cli/output/progress.h"
#include "client/knarr.h"

struct delay { /* the awaited change; see knarr_sync_wait */
    uint64_t seq;
    const char *uri, *backup;
    bool shows_progress; /* the command has no progress line of its own */
};

/* Start the child, unless it runs already. */
void delay_watch(const struct delay *, const char *endpoint, const struct knarr_identity *);
void delay_end(void); /* does nothing if no child runs */

/*
 * Show on a terminal how many paths the backups have copied since the first call, as a sum.
 * `backup` NULL: all backups.  The progress begins with progress_begin(), and a total of 0.
 */
void delay_show(struct progress *, struct knarr *, const char *backup);

#endif
