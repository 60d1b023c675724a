#ifndef ACTORS_JOURNAL_ROWS_AGES_H
#define ACTORS_JOURNAL_ROWS_AGES_H

/*
 * ages - keeps the server's time of use, and the ladder (core/ladder.h) that tells how old each row is.
 *
 * Like a backup's (actors/manifest/thinning.h), this clock follows the wall clock, but it never goes
 * back, and a jump or a long pause counts for less than two days.
 *
 * The ladder counts positions rather than seqs, because a file that is imported or adopted gets no new
 * seq. A row may move on without a change, so it remembers its `stored_position` (catalog.h).
 *
 * Each checkpoint saves the clock and the ladder, and sends them to the standbys. What a crash takes
 * back gets a later rung, and so only seems younger. A recovery or a promotion removes the ladder, and
 * then the first rung covers all rows. Tests: ladder_test.c, and expiry_story.py.
 */

#include "actors/journal/core/context.h"

void ages_open(struct journal *);
void ages_close(struct journal *);

/* Advance the time of use by the wall clock, and return it. */
uint64_t ages_use_ns(struct journal *);

/* Give the new rows their rung. Not for a standby. Returns the next due time. */
uint64_t ages_work(struct journal *);
void ages_save(struct journal *); /* before a checkpoint commits */
void on_aged_request(void *, struct envelope *);

/* For the body of a SHARED, which has the clock among its numbers. */
void ages_pack_saved(struct journal *, struct bytes *facts);
void ages_take_from_leader(struct journal *, struct view facts);

#endif
