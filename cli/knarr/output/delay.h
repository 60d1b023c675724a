#ifndef CLI_KNARR_OUTPUT_DELAY_H
#define CLI_KNARR_OUTPUT_DELAY_H

/*
 * delay - explains on stderr why backups take long while a command waits for them.
 *
 * The command's connection is busy until the answer comes, so a child process asks on a second
 * connection.  The child starts before the command connects, because ZeroMQ's threads do not
 * survive a fork.  The child ends with the command.
 */

#include "client/knarr.h"

struct delay { /* the awaited change; see knarr_sync_wait */
    uint64_t seq;
    const char *uri, *backup;
};

void delay_watch(const struct delay *, const char *endpoint, const struct knarr_identity *);
void delay_end(void); /* does nothing if no child runs */

#endif
