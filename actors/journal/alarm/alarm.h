#ifndef ACTORS_JOURNAL_ALARM_ALARM_H
#define ACTORS_JOURNAL_ALARM_ALARM_H

/*
 * alarm - notices that a watched folder has lost many files, and waits until they are back.
 *
 * The trigger. Once a day, we take a *snapshot* of the hashes in the folder's copy. A file in it is
 * lost while no present file has the same hash. So a move loses nothing, a busy file counts once, and
 * files that came and went do not count. A file that only grows takes its place in the snapshot
 * along, and so does one that moves to another watched folder. A loss is *large* if it is a quarter
 * of the files and at least 20, or all of at least five. It then raises the alarm.
 *
 * The guess. The *undo* is a restore to just before the burst that holds most of the loss (bursts.h),
 * or else to before the day's first loss.
 *
 * The check. The *ledger* (actors/catalog/losses.h) has the rows that the folder has lost. The alarm
 * waits for the first content that each path lost between a minute before the undo's time and the
 * burst's end. It ends when the folder has held them all again, or an operator accepts the loss.
 * Meanwhile, the folder's versions stay (actors/backup/core/alarms.h).
 *
 * Each file calls only those below it:
 *
 *     damage.c       judges each change: a loss, a return, growth or an undo
 *     alarm.c        raises and ends the alarm
 *     plan.c         finds the commands that bring the awaited contents back
 *     moves.c        follows files from one folder to another
 *     snapshot.c     takes the snapshot, and counts its lost files
 *     ledger.c       records losses, and marks those that the alarm waits for
 *     keyed.c        recognises the contents that a refilled ledger knows by a keyed hash
 *     saved.c        keeps the snapshot and the numbers in the catalog
 *     bursts.c       the guess
 *     hash_counts.c  the number of files with each hash
 */

#include "actors/catalog/losses.h"
#include "actors/journal/core/context.h"
#include "base/health/loss.h"

struct alarm; /* of one folder, whether it is raised or not */

/* `path` is the folder's copy, and is borrowed. */
struct alarm *alarm_new(struct journal *, const char *path);
void alarm_free(struct journal *, struct alarm **);
void alarm_follow_conf(struct alarm *, const struct conf_folder *); /* borrows the excludes */

/*
 * Begin to count, when a watcher first reports. Without a usable snapshot, the copy as it is stands in
 * until the watcher has compared the folder, so that the losses of that comparison count, too.
 */
void alarm_begin(struct journal *, struct alarm *);
/*
 * Take a new snapshot, unless the present one is less than a day old, or shows a large loss. A
 * provisional snapshot counts as old at once, and one with other excludes is dropped.
 */
void alarm_renew_snapshot(struct journal *, struct alarm *, bool is_provisional);

/* The watchers had nothing left to send when the next change had this seq. 0: they are busy. */
struct idle_watchers {
    uint64_t own_seq, others_seq; /* that of this folder, and those of all other folders */
};

/*
 * Raise the alarm, change its number of files, or end it; returns true if it has done one of these. A
 * loss counts only once the watchers' work has settled, or after a minute.
 */
bool alarm_review(struct journal *, struct alarm *, struct idle_watchers);
/* End the alarm and drop all its state, because the folder is no longer watched. */
void alarm_forget(struct journal *, struct alarm *);
/* End it for an accepted loss. Until alarm_note_current(), the return of its files is no new loss. */
void alarm_accept(struct journal *, struct alarm *);
/* The watcher has sent all that the folder had at the last acceptance. */
void alarm_note_current(struct journal *, struct alarm *);

/* Return the most contents that the alarm has waited for at once. 0: it is not raised. */
uint64_t alarm_lost_files(struct journal *, const struct alarm *);

/* An alarm in a few numbers, which are enough to raise it again elsewhere. */
struct undo {
    uint64_t at_ns;      /* the time of the latest undo */
    uint64_t ended_ns;   /* a moment after the last awaited loss */
    uint64_t earlier_ns; /* the time of the first undo, if there are several; or 0 */
    bool overwrites;
};

struct undo alarm_undo(const struct alarm *); /* also of a large loss that has not settled yet */
/* Return what is left to do about a raised alarm. Valid until the next call. */
const struct loss_plan *alarm_plan(struct journal *, struct alarm *);

/*
 * An alarm *lacks its ledger* after a failover, an upgrade, or alarm_raise(). It then prints its undo,
 * and does not end by itself. To refill the ledger, add the versions that have ended since a minute
 * before its first undo, each path's in the order of time, and then complete it. Those that the alarm
 * does not wait for are ignored. A loss needs only `row`, `lost_ns` and `kind`.
 */
void alarm_raise(struct journal *, struct alarm *, struct undo, uint64_t lost_files);
bool alarm_lacks_ledger(const struct alarm *);
void alarm_add_loss(struct journal *, struct alarm *, const struct catalog_loss *);
/* What the folder has now is back. If losses are missing, it asks for a refill from `point_ns` on. */
void alarm_complete_ledger(struct journal *, struct alarm *, uint64_t point_ns);

/*
 * Read the saved state of each folder that has none yet. That needs the catalog's keys, and must come
 * before the replay of the journal. A standby follows no folder.
 */
void folder_alarms_load(struct journal *);
void folder_alarms_follow(struct journal *, const struct op *); /* before the rows get the change */
void folder_alarms_note_listing(struct journal *, uint64_t at_ns); /* a client lists that time */
void folder_alarms_save(struct journal *, bool is_last);           /* for a checkpoint */
uint64_t folder_alarms_work(struct journal *);                     /* returns the next due time */
/*
 * Return a packed FOLDER_ALARM for each alarm; the caller frees them. A large loss counts even before
 * it has settled into an alarm, because an attack may fill a backup while it is still under way.
 */
struct bytes folder_alarms_pack(struct journal *);

#endif
