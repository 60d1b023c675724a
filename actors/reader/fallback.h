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
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct fallbacks; /* the reads in progress of one actor */

struct fallbacks *fallbacks_new(struct host *);
/* Reads in progress get no callback. The caller must free their readings. */
void fallbacks_free(struct fallbacks **);

/* The fallback reader for the primary's handle. Valid until fallbacks_free(). */
struct fallback *fallback_of(struct fallbacks *);

void fallback_located(struct fallbacks *, const struct message_located *);
void fallback_answered(struct fallbacks *, const struct message_kept_response *, struct view bytes);
/* The actors that were asked may be gone: restart every read. */
void fallbacks_renew(struct fallbacks *);
/* Handle timeouts. Call from woken(); the reads set the timer. */
void fallbacks_woken(struct fallbacks *);

#endif
