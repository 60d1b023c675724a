#ifndef ACTORS_JOURNAL_ROWS_CENSUS_H
#define ACTORS_JOURNAL_ROWS_CENSUS_H

/*
 * census - counts the files that a watched folder has lost.
 *
 * A census records the content of the folder's copy once a day. One of its files is *lost* while no
 * present file of the folder has the same hash. So a move loses nothing, a busy file counts once,
 * files that came and went do not count, and a file that comes back is no longer lost. Excluded
 * files count neither way.
 *
 * The catalog keeps the census across restarts. The number of present files for each hash lives only
 * in memory: a scan of the rows finds it, and every change then updates it.
 */

#include "actors/journal/core/context.h"

struct census;

struct census_count {
    bool is_known; /* false: there is no census, or its first scan is under way */
    uint64_t files, lost;
    bool is_large; /* a quarter of the files and at least 20; or all of at least five */
};

/* `path` is the folder's copy, and is borrowed. */
struct census *census_new(struct journal *, const char *path);
void census_free(struct journal *, struct census **);
void census_set_excludes(struct census *, char *const *excludes); /* borrows them */

/*
 * Begin to count with the saved census, unless that has happened. False: none was saved, or it was
 * taken with other excludes.
 */
bool census_load(struct journal *, struct census *);
/*
 * Take a new census, unless the present one is less than a day old, or shows a large loss. A
 * provisional census counts as old at once, and one with other excludes is dropped.
 */
void census_renew(struct census *, bool is_provisional);
void census_forget(struct journal *, struct census *);

struct census_count census_count(const struct census *);
/* Return a time at which the lost files were all still there. */
uint64_t census_time_before_loss(struct journal *, const struct census *);
/* List the folder's top directories with lost files, a line each, the worst first. */
void census_list_losses(const struct census *, char *list, size_t capacity);

void censuses_follow(struct journal *, const struct op *); /* before the rows get the change */
uint64_t censuses_work(struct journal *);                  /* returns the next due time */

#endif
