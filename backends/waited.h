#ifndef BACKENDS_WAITED_H
#define BACKENDS_WAITED_H

/*
 * waited - a blocking wrapper for a kind that ends its requests later.
 *
 * Every call drives the backend until its own request has ended. Requests therefore run one after
 * the other. The wrapper suits a check of a place, a probe or a primary, but not a backlog.
 */

#include "backends/backend.h"

/* Returns the kind itself if the kind ends requests at once. */
const struct backend_kind *waited_kind(const struct backend_kind *);

/* For callers with several requests in progress: sleep until there is work, and do the work. */
void backend_turn(const struct backend_kind *, struct backend *);

#endif
