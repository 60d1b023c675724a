#ifndef ACTORS_READER_COURIER_H
#define ACTORS_READER_COURIER_H

/*
 * courier - the fallback reader: fetch content that backups keep instead of the primary.
 *
 *     a read ──LOCATE──▶ the journal ──LOCATED──▶ LEND to the first keeper
 *                                                  │   ▲
 *                                          LENT ◀──┘   └── failure or timeout: the next keeper
 *
 * A "keeper" is a backup with the content, and an "errand" is one read. The primary's handle calls
 * the courier (backends/tiered/tiered.h). So every read through that handle works the same way: for
 * clients, for backups that catch up, and for searches.
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"

struct couriers; /* the reads in progress of one actor */

struct couriers *couriers_new(struct host *);
/* Reads in progress get no callback. The caller must free their readings. */
void couriers_free(struct couriers **);

/* The courier for the primary's handle. Valid as long as the couriers. */
struct courier *courier_of(struct couriers *);

void courier_located(struct couriers *, const struct message_located *);
void courier_lent(struct couriers *, const struct message_lent *, struct view bytes);
/* The actors that were asked may be gone: restart every read. */
void couriers_renew(struct couriers *);
/* Handle timeouts. Call from woken(); the couriers set the timer. */
void couriers_woken(struct couriers *);

#endif
