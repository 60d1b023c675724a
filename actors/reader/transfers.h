#ifndef ACTORS_READER_TRANSFERS_H
#define ACTORS_READER_TRANSFERS_H

/*
 * transfers - reads of the primary whose buffer becomes the body of the answer.
 *
 * Clients and stores that catch up have separate, equal limits of concurrent transfers, so neither
 * group waits for the other's backlog. Transfers from a backup do not count towards these limits: a
 * hanging backup delays only the requests for its content.
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct transfers;

/* May clients and backups see the path? REFUSED for an illegal or internal path. */
enum outcome readable_path(struct view path, struct report *);

/* Open `backend` before the first transfer, and close `backend` before transfers_free. */
struct transfers *transfers_new(struct host *, const struct backend_kind *,
    struct backend **backend, struct fallback *);
void transfers_free(struct transfers **);
void transfers_read(struct transfers *,
    const struct message_read_request *); /* READER_READ; sends READ_RESPONSE */
void transfers_fetch(struct transfers *, const struct message_fetch *); /* sends CHUNK */

#endif
