#ifndef CLI_KNARR_WORKER_PRUNE_H
#define CLI_KNARR_WORKER_PRUNE_H

/*
 * prune - `knarr-worker --versions-before`, which frees space by removing the old versions on this
 * worker's backup.
 *
 * Only the operator of this machine frees versions, because the server may be hostile. The command
 * measures them itself, and leaves their removal to the running worker
 * (actors/backup/versions/prune.h).
 */

#include "conf/conf.h"

struct prune_request {
    const char *uri;       /* or a path of the server; NULL: all paths */
    const char *time;      /* remove the versions that ended up to then; as the user has typed it */
    bool removes;          /* else only show the preview */
    bool overrules_alarms; /* even those that are kept because a watched folder lost many files */
};

/* Return the exit status. */
int worker_prune(const struct conf *, const struct prune_request *);

#endif
