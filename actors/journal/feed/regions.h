#ifndef ACTORS_JOURNAL_FEED_REGIONS_H
#define ACTORS_JOURNAL_FEED_REGIONS_H

/*
 * regions - keeps the rows of each region (actors/region/region.h) up to date, and answers its
 * questions.
 *
 *     QUESTION ──▶ GRANT, NEW_ROWS ... NEW_ROWS with `is_last` and `answers`
 *     a change ──▶ NEW_ROWS ──▶ the OFFERED of the region's backup
 *
 * A region follows the catalog with a cursor, like a client of the change feed (polls.h). So its
 * rows depend neither on its backup's flush, nor on a pause. Unlike such a client, it need not ask
 * for the next page, which would cost a round trip.
 *
 * A backup begins no row before its OFFERED, which leaves after the NEW_ROWS. So a region knows
 * every write that its backup has acknowledged. In a cluster, both wait until no failover can undo
 * the change (leader_holds_back()).
 */

#include "actors/journal/core/context.h"
#include "base/health/assess.h"

void on_question(void *, struct envelope *);
/* Take the list of keys from the reader. False: no region has asked for this answer. */
bool regions_take_key_list(struct journal *, struct envelope *);

/* Send what the backup's region lacks, if it has one. False: rows remain, so an OFFERED must wait. */
bool region_work(struct journal *, unsigned backup);
void region_assign(struct journal *, unsigned backup);  /* a worker has connected */
void region_dismiss(struct journal *, unsigned backup); /* its backup leaves the configuration */
void region_add_counts(struct journal *, unsigned backup, struct message_lag *);
void region_add_facts(struct journal *, unsigned backup, struct backup_facts *);

#endif
