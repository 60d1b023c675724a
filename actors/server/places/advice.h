#ifndef ACTORS_SERVER_PLACES_ADVICE_H
#define ACTORS_SERVER_PLACES_ADVICE_H

/*
 * advice - chooses the backup that a start names for a restore, when the primary's files are gone.
 *
 * A backup that gets all files comes before a backup with excludes or without history.  Then the
 * markers decide: the last complete state, and the highest change.  Then the number of files.
 */

#include "backends/place/marker.h"
#include "conf/conf.h"

struct advice {
    const char *best; /* the backup for the restore; NULL: no backup keeps files */

    /* The best backup that answered and has files of a workspace; NULL: there is none. */
    const char *witness;
    struct marker marker;
    uint64_t files; /* as far as counted within the time limit */
};

/* Asks all backups but those at workers.  A place that hangs costs 2 s. */
void advice_find(const struct conf *, struct advice *);

#endif
