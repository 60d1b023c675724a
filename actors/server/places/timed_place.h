#ifndef ACTORS_SERVER_PLACES_TIMED_PLACE_H
#define ACTORS_SERVER_PLACES_TIMED_PLACE_H

/*
 * timed_place - inspects or marks a place, with a time limit.
 *
 * A call on a network file system may never return, and then the calling thread cannot be stopped.
 * So a separate thread makes the call.  After the time limit, the thread is left behind, and the
 * place counts as unreachable.
 */

#include "backends/place/place.h"

enum {
    PLACE_TIMEOUT_MS = 20000,        /* a disk may have to spin up, and a line may be full */
    PRIMARY_TIMEOUT_MS = 60000,      /* a busy disk syncs for seconds */
    PLACE_SCAN_TIMEOUT_MS = 3600000, /* enough to list every file of a place that has answered */
};

/* Call place_mark() or place_inspect().  RETRY: no answer within `timeout_ms`. */
enum outcome timed_place_call(const struct backend_kind *, const struct backend_args *,
    const struct marker *wanted, int timeout_ms, struct place *, struct report *);
/* Likewise, call place_read_file(). The path must be a constant. */
enum outcome timed_place_read(const struct backend_kind *, const struct backend_args *,
    const char *path, size_t most_bytes, struct bytes *file, struct report *);

struct timed_inspection {
    const struct backend_kind *kind;
    struct backend_args args;
    struct place place; /* the answer; no marker if the place did not answer */
};

/*
 * Call place_inspect() for all places at once, so a hanging place takes no time from the others.
 */
void timed_place_inspect_all(struct timed_inspection *, size_t count, int timeout_ms);

#endif
