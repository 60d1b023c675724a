#ifndef ACTORS_READER_BROWSE_H
#define ACTORS_READER_BROWSE_H

/*
 * browse - list one page of a backup's directory, or a detailed page of the primary's directory.
 *
 *     list the names ──▶ look up the details that the listing omits ──▶ BROWSED
 *
 * A bucket returns the time and the attributes of a file only in a request for that file. So all
 * files of a page are looked up in parallel.
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct browse; /* head of the list of browses in progress; NULL: none */

/* Ends in BROWSED. `is_primary`: the entries have URIs instead of paths. */
void browse_begin(struct browse **, struct host *, const struct backend_kind *, struct backend *,
    const struct message_browse *, bool is_primary);
void browse_refuse(struct host *, uint64_t request, enum outcome, const struct report *);
/* Call after closing the backend. Waiting requests fail with `why`; NULL sends no answer. */
void browses_end(struct browse **, const struct report *why);

#endif
