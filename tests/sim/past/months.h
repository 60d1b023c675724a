#ifndef TESTS_SIM_PAST_MONTHS_H
#define TESTS_SIM_PAST_MONTHS_H

/*
 * months - what a backup with keep_months owes, and what it must not keep, without the backup's code.
 *
 * The backup compares the dates of its daily points. We watch the calendar instead: a point that is
 * in force while the wall clock enters a later month is a *month's end*. It must stay, unless a later
 * point from the same month takes its place.
 */

#include "actors/manifest/manifest.h"

/* Return the most days for which a point may stay. */
uint64_t months_term_days(void);

/* True if a month's end before this point's month must still be there at that time of use. */
bool months_owe_earlier(unsigned backup, uint64_t arrival, uint64_t since_ns, uint64_t use_ns);

/* Check that each month's end has a point, and that nothing else is older than keep_days. */
void months_check_kept(unsigned backup, struct manifest *);
void months_check_thinned(unsigned backup, struct manifest *);
/* Return the date of the newest month's end up to this time that readers must get; or 0. */
uint64_t months_newest_ns(unsigned backup, struct manifest *, uint64_t at_ns);

#endif
