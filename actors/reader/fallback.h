#ifndef ACTORS_READER_FALLBACK_H
#define ACTORS_READER_FALLBACK_H

/*
 * fallback - fetch content that backups keep instead of the primary.
 *
 *     a read ──LOCATE──▶ the journal ──LOCATED──▶ READ_KEPT to the first keeper
 *                                                  │   ▲
 *                                 KEPT_RESPONSE ◀──┘   └── failure or timeout: the next keeper
 *
 * A "keeper" is a backup with the content. The primary's handle calls the
 * fallback reader (backends/tiered/tiered.h). So every read through that handle works the same way:
 * for clients, for backups that catch up, and for searches.
 *
 * A damaged file is read in the same way, from any backup with a right copy. And a file without
 * checksums is first compared with the hash in the LOCATED (proved.h).
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct fallbacks; /* the reads in progress of one actor */

/* `backend` is the handle of the primary. Close the handle before fallbacks_free(). */
struct fallbacks *fallbacks_new(struct host *, const struct backend_kind *,
    struct backend **backend);
/* Reads in progress get no callback. The caller must free their readings. */
void fallbacks_free(struct fallbacks **);

/* The fallback reader for the primary's handle. Valid until fallbacks_free(). */
struct fallback *fallback_of(struct fallbacks *);

void fallback_located(struct fallbacks *, const struct message_located *, struct body *take);
void fallback_answered(struct fallbacks *, const struct message_kept_response *, struct view bytes);
void fallbacks_wait_for(struct fallbacks *, uint64_t backup); /* after a HASHING */
/* The actors that were asked may be gone: restart every read. */
void fallbacks_renew(struct fallbacks *);
/* Handle timeouts. Call from woken(); the reads set the timer. */
void fallbacks_woken(struct fallbacks *);
void fallbacks_settled(struct fallbacks *);

#endif
