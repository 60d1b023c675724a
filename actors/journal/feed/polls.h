#ifndef ACTORS_JOURNAL_FEED_POLLS_H
#define ACTORS_JOURNAL_FEED_POLLS_H

/*
 * polls - the change feed (docs/reference/changes.md): clients that ask what has changed since
 * their cursor.
 *
 * A client follows the catalog by its positions, as a backup does, but keeps its cursor itself. So
 * it gets the newest state of each path, and we store nothing for it beyond its open request.
 *
 *     event                                         the cursor
 *     ------------------------------------------    -------------------------------------------
 *     a restart, a planned promotion                goes on
 *     a crash, a failover                           goes on; a replayed row comes a second time
 *     a recovery, an import, a forced leader        expires, because the lineage is new
 *     the disk was set back                         expires, because a run or a term lacks its past
 *     the catalog has dropped a missed tombstone    expires
 *
 * While clients follow, the catalog keeps its tombstones for at least a day.
 *
 * The *lineage* is a number in the catalog that changes whenever positions stop being comparable.
 */

#include "actors/journal/core/context.h"
#include "transport/cursor.h"

#define POLL_NUMBERS "polls/" /* begins our numbers in the catalog, which the standbys also get */

void on_poll(void *, struct envelope *);
void polls_end_wait(struct journal *, uint64_t request); /* answer that poll now, if it is one */
uint64_t polls_answer(struct journal *);                 /* returns the next due time */
/* Return the position after which clients may still need the tombstones; or UINT64_MAX. */
uint64_t polls_horizon(struct journal *);
void polls_free(struct journal *);

/* ---- also for regions (regions.h) ---- */

/* Read a client's text; "" begins with all rows. */
enum outcome cursor_read(struct journal *, struct cursor *, struct view text, struct report *);
enum outcome cursor_check(struct journal *, const struct cursor *, struct report *); /* expired? */
void cursor_date(struct journal *, struct cursor *); /* before it goes to the client */
void polls_note_follower(struct journal *);          /* keep the tombstones for another day */
struct catalog_row polls_shown_row(struct journal *, const char *path);

#endif
