#ifndef ACTORS_BROWSE_H
#define ACTORS_BROWSE_H

/*
 * browse - one page of a directory of a backup, from a BROWSE to its BROWSED.
 *
 *     list the names ──▶ look up what the listing does not tell ──▶ BROWSED
 *
 * A bucket tells the time of a file only to a request for that file.  So all files of a page are
 * looked up at the same time.
 */

#include "actors/actor.h"
#include "backends/backend.h"

struct browse; /* the first of all that are under way; NULL: none */

void browse_begin(struct browse **, struct host *, const struct backend_kind *, struct backend *,
    const struct message_browse *);
void browse_refuse(struct host *, uint64_t request, enum outcome, const struct report *);
/* After the backend was closed.  `why` is told to those that wait; NULL: nothing is told. */
void browses_end(struct browse **, const struct report *why);

#endif
