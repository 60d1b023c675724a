#ifndef ACTORS_SERVER_PLACES_TIMED_LOOK_H
#define ACTORS_SERVER_PLACES_TIMED_LOOK_H

/*
 * timed_look - looks at a place, with a time limit.
 *
 * A call on a network file system may never return, and then the calling thread cannot be stopped.
 * So a separate thread makes the call.  After the time limit, the thread is left behind, and the
 * place counts as unreachable.
 */

#include "backends/place/place.h"

enum {
    LOOK_TIMEOUT_MS = 1000,
    PRIMARY_LOOK_TIMEOUT_MS = 60000, /* a busy disk syncs for seconds */
    SCAN_LOOK_TIMEOUT_MS = 3600000,  /* enough to list every file of a place that has answered */
};

/* Calls place_mark() or place_look().  RETRY: no answer within `patience_ms`. */
enum outcome timed_look(const struct backend_kind *, const struct backend_args *,
    const struct marker *wanted, int patience_ms, struct place *, struct report *);

struct timed_question {
    const struct backend_kind *kind;
    struct backend_args args;
    struct place place; /* the answer; no marker if the place did not answer */
};

/* Calls place_look() for all places at once, so a hanging place takes no time from the others. */
void timed_look_at_all(struct timed_question *, size_t count, int patience_ms);

#endif
