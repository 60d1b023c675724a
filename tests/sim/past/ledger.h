#ifndef TESTS_SIM_PAST_LEDGER_H
#define TESTS_SIM_PAST_LEDGER_H

/*
 * ledger - every version and point that a backup has ever had, and the table of thinning
 * (docs/reference/manifest.md) without the backup's code.
 */

#include "actors/manifest/manifest.h"

void ledger_new(void);
void ledger_note_acknowledged(unsigned backup, const char *path, uint64_t seq);

/* Check that the promised points exist, and visit the row of each promised version. */
void ledger_check_kept(unsigned backup, struct manifest *,
    void (*visit)(unsigned backup, const struct message_item *));
/* Check that no other points and versions remain. The last change must be two hours ago. */
void ledger_check_thinned(unsigned backup, struct manifest *);

/* True if a full backup has freed the point's files. It may have had no space to say so. */
bool ledger_has_given_up(unsigned backup, uint64_t arrival);
/* Return the last change beyond the point's seq whose row came before the point; or 0. */
uint64_t ledger_overtaking_seq(unsigned backup, uint64_t arrival);

#endif
