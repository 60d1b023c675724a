#ifndef ACTORS_BACKUP_VERSIONS_VERSIONS_H
#define ACTORS_BACKUP_VERSIONS_VERSIONS_H
/*
 * versions - writes the history (manifest/history.h), and removes what has had its time.
 *
 * A version that ends leaves two things: its old row in the manifest, and its content as a prior. Each
 * is durable before the step that needs it, so a crash at any point keeps the version:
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
 *        over the copy (content_change()).     repeated row or the upkeep then records it.
 *     4. After a flush each, the prior and     Nothing remains to do.
 *        the new file get their items.
 *
 * Every row reaches step 2 through moved_protect(), which first asks whether a renamed file needs the
 * copy. A removal joins steps 2 and 3 in one rename. A small change may use the intake log instead of
 * the flushes (manifest/intake.h), and prior.c tells what differs for an append and in a bucket.
 *
 * If a crash comes between 3 and 4, and a client writes again, the file at the path is a version that
 * the manifest does not know. apply/inspect.c identifies it before it is replaced. The scenes in
 * tests/sim/scenes/ act these stories out.
 *
 * Each file calls only those below it:
 *
 *     upkeep.c   the backup's own job: runs the work that no row asks for
 *     series.c   ends the rows that a new series has left behind
 *     retire.c   gives up redirected content that no present row needs
 *     prune.c    removes versions early, for the operator: see prune.h
 *     repair.c   replaces damaged priors
 *     record.c   dates new rows, and keeps old rows and points
 *     prior.c    keeps old content
 *     expiry.c   removes the items that are due, by the rules of manifest/thinning.h
 */
#include "actors/backup/core/core.h"

/* upkeep.c */
void upkeep_begin(struct backup *); /* at the start of a session */
/* Call in each turn. True: the caller must now run upkeep_run() in a job. */
bool upkeep_schedule(struct backup *);
enum outcome upkeep_run(struct job *, struct report *);
bool upkeep_is_running(const struct backup *);

/* series.c */
/* Call before the head gets the series of the FEED. */
void series_begin(struct backup *, const struct message_feed *);
bool series_has_old_rows(const struct backup *); /* and the time has come to end them */
void series_end_old_rows(struct job *);

/* retire.c */
void retire_content(struct job *);

/* prune.c */
void prune_ask(struct backup *, const struct message_access *);
void prune_watch(struct backup *); /* for an order at a worker */
void prune_run(struct job *);      /* in the job of the upkeep */
void prune_drop(struct backup *);
/* Forget missing content if a prune has removed it. False: no prune explains its absence. */
bool prune_finish(struct backup *, const struct item *missing);
bool prune_is_preview(const struct backup *); /* several of these follow each other at once */

/* repair.c */
/* Repair the prior at the task's path. */
enum outcome repair_version(struct job *, bool may_give_up, struct report *);
/* Try to repair the version that a damaged copy has just become. A scan reports a failure. */
void repair_old_copy(struct job *);

/* record.c */
void record_offer(struct job *); /* date a row when the row arrives */
/*
 * If a recovery has reported the row's file as missing, copy the hash and the MAC from our old row.
 * This moves `item.path`.
 */
void record_keep_proof(struct job *, const struct item *old);
/* Before the announcement: keep the path's old row, and complete the new row. */
void record_succession(struct job *, const struct item *old);
/* End a row of an earlier series, and with it the row's claim on redirected content. */
void record_left_behind(struct backup *, const struct item *);
/*
 * Call after a successful job. If it has only encrypted the file anew, the old row and the new one
 * are the same version, and become one row again.
 */
void record_new_form(struct job *);
/* True if the file has the time of an earlier change of the job's path, or of an explained one. */
bool record_resembles_old_row(const struct job *, const struct entry *);
/* True if a change after the recorded copy had the file's time, too, but other content. */
bool record_has_lookalike(const struct job *, const struct entry *);
/*
 * Find the old row of a file whose item a crash has lost, and copy its hash and its chain to `found`.
 * Otherwise that row could not find the file once it is a prior.
 */
void record_recognize(struct job *, const struct entry *, struct copy *found);
void record_point(struct backup *); /* put the recovery point in force; needs all rows announced */

/* prior.c */
/* Call before you destroy the old copy. Keeps it as a prior if the history needs it. */
enum outcome prior_keep_version(struct job *, struct report *);
/* Keep the old copy in any case, because it may be the last copy of a renamed file. */
enum outcome prior_keep_moved(struct job *, struct report *);
/* Like prior_keep_version(), but instead of a flush, copy the prior into job->prior. */
enum outcome prior_keep_for_log(struct job *, struct report *);
/* Like prior_keep_version(), for a file without a present row. The item may be empty. */
enum outcome prior_keep_extra_file(struct job *, const struct item *, struct report *);
void prior_note_right(struct job *); /* the old file has the content in another form */
/* Call before a row is tried again. A crash may have cost a bucket's own version its item. */
enum outcome prior_find_version(struct job *, struct report *);
/* Store the row's own content as a prior, from the server, where another row will find it. */
enum outcome prior_fetch(struct job *, struct report *);
/*
 * Make a recorded internal file a prior, in place. The file goes when a recovery point has passed
 * the change `until`, and no old row needs the content. A file of an earlier series is then set
 * aside. Call job_await_index() first.
 */
void prior_retire(struct backup *, const struct item *file, uint64_t until);
/* Give an item to each prior that has none. */
enum outcome priors_adopt_unlisted(struct job *, struct report *);

/* expiry.c */
struct retention expiry_retention(struct backup *);                 /* advances the time of use */
bool expiry_has_reviews(struct backup *, const struct retention *); /* that are due */
void expiry_review_all(struct job *);
/* Read the item into job->old, when no other job uses its file. False: no item, or cancelled. */
bool expiry_await_item(struct job *, const char *path);
/* Remove content, unless a present file or the recovery point may need it. See struct prior_facts. */
bool expiry_free_content(struct job *, const struct item *prior, bool is_last_resort);
void expiry_give_up_content(struct backup *, const struct item *prior); /* before its item goes */
bool expiry_is_needed_by_row(struct manifest *, const struct item *prior);
/* Drop the rows of missing content, if a full place may have thinned or expired them. */
void expiry_finish_thinning(struct backup *, const struct item *prior);
void expiry_finish_zero_term(struct backup *);         /* before the head gets a longer term */
void expiry_want_adoption(struct backup *);            /* look for priors without an item first */
void expiry_note_vanished(struct backup *);            /* the same, but only once in a session */
void expiry_note_end(struct backup *, uint64_t until); /* the change `until` has ended a version */
/* Call this before an old row or a prior goes. An encrypted backup then erases its plain hash. */
void expiry_note_removal(struct backup *, const struct item *old);
void expiry_note_plain(struct backup *); /* the same for a plain copy, or a place that was plain */

#endif
