#ifndef ACTORS_JOURNAL_ALARM_CENSUS_H
#define ACTORS_JOURNAL_ALARM_CENSUS_H

/*
 * census - counts the files that a watched folder has lost.
 *
 * A census records the content of the folder's copy once a day. One of its files is *lost* while no
 * present file of the folder has the same hash. So a move loses nothing, a busy file counts once,
 * files that came and went do not count, and a file that comes back is no longer lost. A file that
 * only grows takes its place in the census along. Excluded files count neither way. bursts.h says
 * when the files were lost, and adds the overwritten ones that are younger than the census.
 *
 * The catalog keeps the census across restarts. The number of present files for each hash lives only
 * in memory: a scan of the rows finds it, and every change then updates it.
 */

#include "actors/journal/alarm/bursts.h"
#include "actors/journal/core/context.h"

struct census;

struct census_count {
    bool is_known; /* false: the first scan is under way, or census_begin() was not called yet */
    uint64_t lost, young; /* `young` of the lost files are not in the census */
    bool is_large;        /* a quarter of the files and at least 20; or all of at least five */
};

/* `path` is the folder's copy, and is borrowed. */
struct census *census_new(struct journal *, const char *path);
void census_free(struct journal *, struct census **);
void census_set_excludes(struct census *, char *const *excludes); /* borrows them */

/*
 * Read the saved state of each census that has none yet. That needs the catalog's keys, and must come
 * before the replay of the journal. A standby follows no census.
 */
void censuses_load(struct journal *);
/*
 * Begin to count with the saved census, unless that has happened. False: none was saved, or it was
 * taken with other excludes.
 */
bool census_begin(struct census *);
/*
 * Take a new census, unless the present one is less than a day old, or shows a large loss. A
 * provisional census counts as old at once, and one with other excludes is dropped.
 */
void census_renew(struct census *, bool is_provisional);
void census_forget(struct journal *, struct census *);

struct census_count census_count(const struct census *);
struct bursts *census_bursts(struct census *); /* the next checkpoint saves your changes */
struct undo census_undo(struct journal *, const struct census *, uint64_t alarm);
/* List the folder's top directories with lost files, a line each, the worst first. */
void census_list_losses(const struct census *, char *list, size_t capacity);

/*
 * Return a packed FOLDER_ALARM for each alarm; the caller frees them. A large loss counts even before
 * it has settled into an alarm, because an attack may fill a backup while it is still under way.
 */
struct bytes censuses_pack_alarms(struct journal *);

void censuses_follow(struct journal *, const struct op *); /* before the rows get the change */
void censuses_save(struct journal *, bool is_last);        /* for a checkpoint */
uint64_t censuses_work(struct journal *);                  /* returns the next due time */

#endif
