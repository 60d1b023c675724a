#ifndef ACTORS_BACKUP_VERSIONS_VERSIONS_H
#define ACTORS_BACKUP_VERSIONS_VERSIONS_H
/*
 * versions - keeps the old versions of a backup's files, and removes them when their time is up.
 *
 * A version ends when a change replaces or removes its file. Its row then stays in the manifest as
 * an *old row*, and its content stays in the place as a *prior*, a file that is named after its
 * hash. Five invariants hold, and each numbered example in this folder names the one that it
 * serves:
 *
 *     V1  Keep first, then replace. We destroy the copy of a version only when its old row and its
 *         content are durable, and the row leads to that content.
 *     V2  No version goes early. It stays until a recovery point includes the change that has ended
 *         it, and for as long as actors/manifest/thinning.h promises. Its row stays while its
 *         content may exist, and content stays while a row needs it.
 *     V3  Only real damage is reported. Even after a crash, a scan accepts a good prior, and does
 *         not complain about one that we have freed on purpose.
 *     V4  The past does not change. A recovery or a new pass through the catalog sends rows again,
 *         but what we have recorded keeps its dates and its hash.
 *     V5  A full place is no dead end. Freeing content needs no space, and does not wait for rows
 *         that wait for space themselves.
 *
 * V1 and V2 give way to the operator's prune, to a full place (expiry.c, months.c), and to a bucket
 * that cannot copy an object. If the recovery point needs what is lost then, the backup gives it up.
 *
 * Most of the difficulty has one source. Files change at once, but their items, the manifest's
 * records of them, become durable only with its next segment, which may not even fit. So a crash
 * can leave a prior without an item, or an item without its file. V1 therefore orders an overwrite:
 *
 *     step                                     after a crash
 *     --------------------------------------   ---------------------------------------------------
 *     1. One segment has the old row, and      The copy is still at its path. The next session gets
 *        announces the new row (record.c).     the new row again.
 *        A flush follows.
 *     2. The copy gets a second name, from     The name may be lost, but the copy is at its path.
 *        its hash (prior.c).
 *     3. The PUT writes a temporary file,      The path has either version. The prior may have no
 *        waits for a flush, and renames it     item, but the old row's hash leads to its name. The
 *        over the copy (content_change()).     next session records it again, or *adopts* it.
 *     4. After a flush each, the prior and     Nothing remains to do.
 *        the new file get their items.
 *
 * Test: the scene overwrite_through_a_power_cut.
 *
 * Every row reaches step 2 through apply/moved.c, which first asks whether a renamed file needs the
 * copy. A removal joins steps 2 and 3 in one rename. A small change may use a write-ahead log
 * instead of the flushes (actors/manifest/intake.h), and prior.c tells what differs for an append
 * and in a bucket.
 *
 * If a crash comes between 3 and 4, and a client writes again, the file at the path is a version
 * that the manifest does not know. apply/inspect.c identifies it before it is replaced.
 *
 * Each file calls only those below it:
 *
 *     maintenance.c   the backup's own job: runs the work that no row asks for
 *     series.c        ends the rows that a new pass through the catalog has not brought again
 *     retire.c        gives up redirected content that no present row needs
 *     prune.c         removes versions early, for the operator: see prune.h
 *     repair.c        replaces damaged priors
 *     record.c        dates new rows, and keeps old rows and recovery points
 *     prior.c         keeps old content
 *     expiry.c        reviews each old row, prior and point when it is due, and removes or postpones it
 *     freed.c         tells the next session what a full place has freed
 *     months.c        finds the points that outlast keep_days
 *
 * A function that takes a job runs in that job's fiber, and may wait. For the job of a row,
 * job->item has the new row, and job->old has what the manifest knew of the path before.
 */
#include "actors/backup/core/core.h"
#include "actors/manifest/query.h"

/* maintenance.c */
void maintenance_begin(struct backup *); /* at the start of a session */
/* Call in each turn. True: the caller must now run maintenance_run() in a job. */
bool maintenance_schedule(struct backup *);
enum outcome maintenance_run(struct job *, struct report *);
bool maintenance_is_running(const struct backup *);

/* series.c */
/*
 * A series is one pass through the catalog, and the journal's FEED names it. Call this before you
 * store that name in the manifest's head. It also applies a higher keep_days or keep_months.
 */
void series_begin(struct backup *, const struct message_feed *);
/* True if a new series has reached a recovery point, and rows of an earlier one may remain. */
bool series_has_old_rows(const struct backup *);
void series_end_old_rows(struct job *);

/* retire.c */
/* Make priors of the redirected content that has lost its rows. */
void retire_content(struct job *);

/* prune.c */
void prune_ask(struct backup *, const struct message_access *); /* accept or refuse a request */
void prune_watch(struct backup *); /* at a worker: look for the file by which its operator asks */
void prune_run(struct job *);      /* carry the prune out and answer it, in the maintenance job */
void prune_oldest_month(struct job *);        /* if the place is full, and may spare one */
void prune_point_in_force(struct job *);      /* likewise, once no month is left */
void prune_drop(struct backup *);             /* the session ends, so an unfinished prune fails */
bool prune_is_preview(const struct backup *); /* the present prune only measures what would go */

/* repair.c */
/* Repair the prior at job->item.path. With `may_give_up`, remove it if no good copy exists. */
enum outcome repair_version(struct job *, bool may_give_up, struct report *);
/* Try to repair the version that a damaged copy has just become. A scan reports a failure. */
void repair_old_copy(struct job *);

/* record.c */
void record_offer(struct job *); /* date a row when the row arrives */
/*
 * If a recovery has reported the row's file as missing, copy the hash and the MAC from our old row.
 * Earlier pointers to job->item.path are invalid afterwards.
 */
void record_keep_proof(struct job *, const struct item *old);
/* Before the new row is announced: keep the path's old row, and complete the new row. */
void record_succession(struct job *, const struct item *old);
/* End a row of an earlier series, and with it the row's claim on redirected content. */
void record_left_behind(struct backup *, const struct item *);
/*
 * Call after a successful job. If it has only encrypted the file anew, the old row and the new one
 * are the same version, and become one row again.
 */
void record_new_form(struct job *);
/*
 * True if the file has the modification time of an earlier version of the job's path. If the
 * catalog has no row for the path, only changes that the server has seen count.
 */
bool record_resembles_old_row(const struct job *, const struct entry *);
/* True if a change after the recorded copy had the file's time, too, but other content. */
bool record_has_lookalike(const struct job *, const struct entry *);
/*
 * Find the old row of a file whose item a crash has lost, and copy its hash and its chain to
 * `found`. Otherwise that row could not find the file once it is a prior. A *chain* is a number
 * that links the versions of a file that has grown by appends, so that the longest copy serves them
 * all.
 */
void record_recognize(struct job *, const struct entry *, struct copy *found);
/* Add the newest recovery point to the history. All rows must be announced. */
void record_point(struct backup *);

/* prior.c */
/* Call before you destroy the old copy. Keeps it as a prior if the history needs it. */
enum outcome prior_keep_version(struct job *, struct report *);
/* Keep the old copy in any case, because it may be the last copy of a renamed file. */
enum outcome prior_keep_moved(struct job *, struct report *);
/* Like prior_keep_version(), but copy the prior into job->prior, for the write-ahead log. */
enum outcome prior_keep_for_log(struct job *, struct report *);
/* Like prior_keep_version(), for a file without a present row. The item may be empty. */
enum outcome prior_keep_extra_file(struct job *, const struct item *, struct report *);
/* Note that the old file has the new row's content, only with another key or layout. */
void prior_note_right(struct job *);
/* Call before a row is tried again. A crash may have cost a bucket's own version its item. */
enum outcome prior_find_version(struct job *, struct report *);
/* Fetch the row's own content from the server into a prior, for another row that waits for it. */
enum outcome prior_fetch(struct job *, struct report *);
/*
 * Make a prior of one of our internal files, without moving it. The file goes when a recovery point
 * includes the change `until`, and no old row needs the content. A file of an earlier series is
 * then set aside instead of removed. Call job_await_index() first.
 */
void prior_retire(struct backup *, const struct item *file, uint64_t until);
/* Give an item to each prior that has none. */
enum outcome priors_adopt_unlisted(struct job *, struct report *);

/* expiry.c */
/*
 * Advance the clock of actors/manifest/thinning.h, and return its time together with the retention
 * period.
 */
struct retention expiry_retention(struct backup *);
bool expiry_has_reviews(struct backup *, const struct retention *); /* true if an item is due */
void expiry_review_all(struct job *);                               /* review all due items */
/* Read the item into job->old, when no other job uses its file. False: no item, or cancelled. */
bool expiry_await_item(struct job *, const char *path);
/* Remove content, unless a present file or the recovery point may need it. See struct prior_facts. */
bool expiry_free_content(struct job *, const struct item *prior, bool is_last_resort);
/* Call before a prior's item goes. Gives the recovery point up if it may need the content. */
void expiry_give_up_content(struct backup *, const struct item *prior);
bool expiry_is_needed_by_row(struct manifest *, const struct item *prior);
/* True if the old row's copy is still at its path, because the next version has not arrived. */
bool expiry_was_never_replaced(struct manifest *, const struct message_item *old);
/* Drop the rows of missing content, if a full place may have thinned or expired them. */
void expiry_finish_thinning(struct backup *, const struct item *prior);
void expiry_finish_zero_retention(struct backup *); /* call before the retention rises from zero */
void expiry_want_adoption(struct backup *); /* look for priors without an item before any review */
void expiry_note_vanished(struct backup *); /* look for them too, but only once in a session */
void expiry_note_end(struct backup *, uint64_t until); /* the change `until` has ended a version */
/* Call this before an old row or a prior goes. An encrypted backup then erases its plain hash. */
void expiry_note_removal(struct backup *, const struct item *old);
/* Note that an encrypted backup has met a plain copy or place, whose hashes it must erase, too. */
void expiry_note_plain(struct backup *);

/* freed.c */
enum note {
    NOTE_PRUNE, /* the operator prunes the versions of this path that have ended by this date */
    NOTE_MONTH, /* we give up all versions that have ended by this time of use */
    NOTE_USE,   /* we free content, and our time of use may have reached this value */
};
/* Call before content goes. An existing note is widened until it covers both. */
void freed_note(struct job *, enum note, const char *path, uint64_t time_ns);
/* Call when a segment has the removal. A note stays if it goes further. */
void freed_remove_note(struct job *, enum note, const char *path, uint64_t time_ns);
void freed_save_use(struct job *);       /* call when content goes */
void freed_restore_use(struct backup *); /* at the start of a session */
/* Forget missing content if a note explains its absence. False: none does. */
bool freed_explains(struct backup *, const struct item *missing);
/* True if a NOTE_USE exists, although the place has space and all rows again. */
bool freed_can_settle(const struct backup *);
void freed_settle(struct job *); /* remove it in that case */

/* months.c */
uint64_t months_limit_ns(const struct backup *);  /* as in struct retention */
uint64_t months_in_effect(const struct backup *); /* keep_months, within that limit */
/* Return the time until which a point stays beyond its retention period; or 0. */
uint64_t months_keep_until_ns(struct backup *, const struct retention *,
    const struct message_item *point);
/*
 * Return true if a full place may give up its oldest month now, and give the point that then comes
 * first. It may do so once in a week of use, so that no flood of files wipes the year.
 */
bool months_find_spare(struct backup *, const struct retention *, struct history_point *first);
/*
 * Return true if a full place may give up months now, and all of them together would make room for
 * a segment or a change that has found none.
 */
bool months_can_help(struct job *);
/* Return true if a full place has no earlier month left, and may give up the point in force now. */
bool months_spare_point_in_force(struct backup *, const struct retention *);
uint64_t months_shortened_ns(const struct message_segment *head); /* as in PROGRESS */

#endif
