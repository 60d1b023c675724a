#ifndef ACTORS_JOURNAL_ALARM_ALARM_H
#define ACTORS_JOURNAL_ALARM_ALARM_H

/*
 * alarm - notices that a watched folder has lost many files, and knows the time before the loss.
 *
 * Once a day, we take a *snapshot* of the hashes in the folder's copy on the primary. A file in the
 * snapshot is *lost* while no present file of the folder has the same hash. So a move loses
 * nothing, a busy file counts once, files that came and went do not count, and a file that comes
 * back is no longer lost. A file that only grows takes its place in the snapshot along, and so
 * does one that moves to another watched folder. Excluded files count neither way.
 *
 * A loss is *large* if it is a quarter of the files and at least 20, or all of at least five. It
 * then raises the alarm, which lasts until the files are back or an operator accepts the loss.
 * Meanwhile we keep the snapshot, no version expires, and no prune may take those that the undo
 * needs (actors/backup/core/alarms.h). The *undo* is the restore that would bring the files back.
 * The alarm and the snapshot survive a restart.
 *
 * Each file calls only those below it:
 *
 *     damage.c       judges each change: a loss, a return, growth or ordinary work
 *     alarm.c        raises and ends the alarm, and says how to undo the loss
 *     moves.c        follows files from one folder to another
 *     snapshot.c     takes the snapshot, and counts its lost files
 *     saved.c        keeps all this in the catalog
 *     lost_hashes.c  the contents of lost files, with the time of their loss
 *     bursts.c       tells an accident from the day's work, and so finds its time
 *     hash_counts.c  the number of files with each hash
 */

#include "actors/journal/alarm/bursts.h"
#include "actors/journal/core/context.h"

struct alarm; /* of one folder, whether it is raised or not */

/* `path` is the folder's copy, and is borrowed. */
struct alarm *alarm_new(struct journal *, const char *path);
void alarm_free(struct journal *, struct alarm **);
void alarm_set_excludes(struct alarm *, char *const *excludes); /* borrows them */

/*
 * Begin to count, when a watcher first reports. Without a usable snapshot, the copy as it is stands in
 * until the watcher has compared the folder, so that the losses of that comparison count, too.
 */
void alarm_begin(struct journal *, struct alarm *);
/*
 * Take a new snapshot, unless the present one is less than a day old, or shows a large loss. A
 * provisional snapshot counts as old at once, and one with other excludes is dropped.
 */
void alarm_renew_snapshot(struct alarm *, bool is_provisional);

/* The watchers had nothing left to send when the next change had this seq. 0: they are busy. */
struct idle_watchers {
    uint64_t own_seq, others_seq; /* that of this folder, and those of all other folders */
};

/*
 * Raise the alarm, change its number of files, or end it; returns true if it has done one of these. A
 * loss counts only once the watchers' work has settled, or after a minute.
 */
bool alarm_review(struct journal *, struct alarm *, struct idle_watchers);
/* End the alarm and drop the snapshot, because the folder is no longer watched. */
void alarm_forget(struct journal *, struct alarm *);
/* Likewise for an accepted loss. Until alarm_note_current(), the return of its files is no new loss. */
void alarm_accept(struct journal *, struct alarm *);
void alarm_note_current(struct alarm *); /* the watcher has sent all that the folder had by then */

/* Return the most files that were lost at once since the alarm was raised. 0: it is not raised. */
uint64_t alarm_lost_files(struct journal *, const struct alarm *);
struct undo alarm_undo(struct journal *, const struct alarm *);
/* List the folder's top directories with lost files, a line each, the worst first. */
void alarm_list_losses(const struct alarm *, char *list, size_t capacity);
/* Return true if some lost files are younger than the snapshot, and so are missing from that list. */
bool alarm_has_young_losses(const struct alarm *);

/*
 * Read the saved state of each folder that has none yet. That needs the catalog's keys, and must come
 * before the replay of the journal. A standby follows no folder.
 */
void folder_alarms_load(struct journal *);
void folder_alarms_follow(struct journal *, const struct op *); /* before the rows get the change */
void folder_alarms_save(struct journal *, bool is_last);        /* for a checkpoint */
uint64_t folder_alarms_work(struct journal *);                  /* returns the next due time */
/*
 * Return a packed FOLDER_ALARM for each alarm; the caller frees them. A large loss counts even before
 * it has settled into an alarm, because an attack may fill a backup while it is still under way.
 */
struct bytes folder_alarms_pack(struct journal *);

#endif
