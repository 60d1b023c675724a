#ifndef ACTORS_WORKER_REMOTE_H
#define ACTORS_WORKER_REMOTE_H

/*
 * remote - a backend whose files are at a worker, perhaps in a different region.
 *
 *     a store, a replica, ...        the hub                 knarr-worker
 *     handle ── FAR_CHANGE, ... ──▶ actors/worker/hub.h ══ tcp ══▶ actors/worker/worker.h ──▶ local, memory
 *            ◀── FAR_ENDED, ...                  ◀═══════
 *
 * Any number of requests may be under way.  A request ends when the worker has executed the request.
 * Without a worker, requests end in RETRY.  The loss of a worker may lose the changes since the last
 * flush, so the next flush fails.
 */

#include "backends/backend.h"

extern const struct backend_kind remote_kind;

/* Make new handles use the hub of a different process; see hub_args.own_endpoint. */
void remote_reach(const char *hub);

/* Find a kind by name: "remote", or a kind of backends/.  NULL if unknown. */
const struct backend_kind *place_kind(const char *name);

#endif
