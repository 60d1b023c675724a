#ifndef TESTS_SIM_PAST_LEDGER_H
#define TESTS_SIM_PAST_LEDGER_H

/*
 * ledger - every version and point that a backup has ever had, and the table of thinning
 * (docs/reference/manifest.md) without the backup's code.
 */

#include "actors/manifest/manifest.h"

/* The times are times of use, unless they name the wall clock. An end of 0 has not come yet. */
struct noted_point {
    struct noted_point *next;
    uint64_t arrival, begin_ns, end_ns, aged_ns;
    uint64_t begin_wall_ns, end_wall_ns, since_ns; /* the last is the point's own date */
    bool is_given_up;
};

void ledger_new(void);
void ledger_note_acknowledged(unsigned backup, const char *path, uint64_t seq);
void ledger_note_prune(unsigned backup, uint64_t before_ns);
void ledger_note_month_given_up(unsigned backup, uint64_t first_arrival, uint64_t use_ns);
uint64_t ledger_month_given_up_ns(unsigned backup);       /* when that happened last; or 0 */
const struct noted_point *ledger_points(unsigned backup); /* the newest first */

/* Check that the promised points exist, and visit the row of each promised version. */
void ledger_check_kept(unsigned backup, struct manifest *,
    void (*visit)(unsigned backup, const struct message_item *));
/* Check that no other points and versions remain. The last change must be two hours ago. */
void ledger_check_thinned(unsigned backup, struct manifest *);

/* True if a full backup has freed the point's files. It may have had no space to say so. */
bool ledger_has_given_up(unsigned backup, uint64_t arrival);
/* True if a prune or a full place may have taken the point, or after a crash only its content. */
bool ledger_may_lack(unsigned backup, uint64_t arrival, uint64_t since_ns);
/* Return true if the backup was told to prune at any time. */
bool ledger_was_pruned(unsigned backup);
/* Return the last change beyond the point's seq whose row came before the point; or 0. */
uint64_t ledger_overtaking_seq(unsigned backup, uint64_t arrival);

#endif
