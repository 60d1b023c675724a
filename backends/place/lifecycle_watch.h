#ifndef BACKENDS_PLACE_LIFECYCLE_WATCH_H
#define BACKENDS_PLACE_LIFECYCLE_WATCH_H

/*
 * lifecycle_watch - the last known lifecycle rules of a place, for the verdict.
 *
 * A rule may appear at any time, so the owner of the place reads the rules once an hour. A rule
 * that expires objects is read more often, so that its problem ends soon after the remedy.
 */

#include "backends/backend.h"

/* Start with zeros. */
struct lifecycle_watch {
    struct lifecycle rules;
    uint64_t due_ms;
};

/* True once for each due read. The caller then starts a job with lifecycle_watch_read(). */
bool lifecycle_watch_begin(struct lifecycle_watch *, const struct backend_kind *);
void lifecycle_watch_read(struct lifecycle_watch *, struct blocking);

#endif
