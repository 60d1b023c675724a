#ifndef ACTORS_VERIFIER_BROWSE_H
#define ACTORS_VERIFIER_BROWSE_H

/*
 * browse - lists one page of a backup's directory, for a client that wants to see that backup's own
 * files. The router passes the request to the verifier as BROWSE.
 *
 *     list the names ──▶ look up the details that the listing omits ──▶ PAGE_RESPONSE
 *
 * A bucket returns the time and the attributes of a file only in a request for that file. So all
 * files of a page are looked up in parallel.
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"

/* Send a PAGE_RESPONSE. After a failure, the caller answers with browse_refuse(). */
enum outcome browse(struct host *, struct blocking, const struct message_browse *, struct report *);
void browse_refuse(struct host *, uint64_t request, enum outcome, const struct report *);

#endif
