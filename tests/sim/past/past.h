#ifndef TESTS_SIM_PAST_PAST_H
#define TESTS_SIM_PAST_PAST_H

/*
 * past - checks the histories of the backups, in worlds where some have keep_days.
 *
 *     segments, acknowledgements ──▶ ledger.c: what must stay, and what must go? ──┐
 *     after each run: manifests ───▶ past.c: kept points and --at ──▶ claims ◀─────┘
 *     after the last run: each claim must fit the clients' own history
 *
 * After its script, a world ages: the server runs again hours and days later, until the term is over.
 * A pause counts as less than two days of use, so weeks must pass while the server runs (months.h).
 */

#include <stdbool.h>

void past_new(void);
void past_note_instant(void);       /* a time for --at */
void past_inspect(bool is_at_rest); /* between two runs */
bool past_age(void);                /* turn the clock for another run; false: the term is over */
bool past_may_age_in_run(void);     /* true if more days should pass while this server runs */
void past_age_in_run(void);

#endif
