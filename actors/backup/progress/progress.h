#ifndef ACTORS_BACKUP_PROGRESS_PROGRESS_H
#define ACTORS_BACKUP_PROGRESS_PROGRESS_H
/*
 * progress - keeps track of how far a backup has got, and reports that to the journal.
 *
 * Whenever the backup has been offered the catalog to its end, it notes that state as a
 * *candidate*. Once all its files are durable, the candidate becomes the recovery point, which the
 * head of the manifest's next segment records. If clients overwrite files too fast for that, the
 * journal *pins* one candidate, by keeping its old content readable.
 *
 * A path that fails does not hold the cursor up. It is tried again, and if it keeps failing, it
 * goes into *quarantine*, where it is tried only rarely.
 *
 *     recovery_point.c   the last state of the primary for which the place has every file
 *     retries.c          the failed paths, which the cursor has passed
 *     report.c           tells the journal
 */
#include "actors/backup/core/core.h"

/* recovery_point.c */
/* Call before the head gets the series of the FEED. */
void point_begin(struct backup *, const struct message_feed *);
void point_note_offered(struct backup *, const struct message_offered *);
void point_note_change(struct backup *, const struct message_item *); /* when a row is dated */
/*
 * True if the row is part of the recovery point, and the present series has not brought it yet. If
 * the catalog has no such path, a client has removed it after that point, while the backup was
 * away.
 */
bool point_has_unconfirmed(const struct backup *, const struct message_item *);
/* Call when a row is announced. */
void point_note_row(struct backup *, const struct item *old, const struct item *new);
/* False if the old row belongs to a pinned candidate, and the new row does not. */
bool point_may_skip(const struct backup *, const struct item *old, const struct item *new);
void point_note_skipped(struct backup *, const struct item *old, const struct item *new);
void point_advance(struct backup *); /* update the head, for the next segment */
/* True if the candidate has a new folder's whole copy, and no point has had that yet. */
bool point_has_first_copy(const struct message_segment *head, const struct point_candidate *);
/* Fill in the head as it will be after all present jobs. False: they lead to no recovery point. */
bool point_after_jobs(struct backup *, struct message_segment *);
bool point_has_news(const struct backup *); /* the head's point differs from the durable one */
void point_note_saved(struct backup *);     /* the head is durable */
bool point_has_passed(const struct backup *, uint64_t seq); /* durably, and in this session */
/* Note that a reader has chosen this point of the history. It counts as read for the next hour. */
void point_note_read(struct backup *, uint64_t arrival);
bool point_is_read(const struct backup *, uint64_t arrival);
/* Return the time of use until which a kept point stays for its reader; or 0. */
uint64_t point_read_until_ns(const struct backup *, const struct retention *,
    const struct message_item *point);
void point_note_full(struct backup *, uint64_t wanted_bytes);
void point_give_up(struct backup *);         /* call before content that the point needs is lost */
void point_drop_candidates(struct backup *); /* only a later state can become the point */

/* retries.c */
void retries_begin(struct backup *); /* reports the failed paths */
/* Count the attempt in the item and the result. Returns the time for the next attempt. */
uint64_t retries_note(struct job *, enum outcome, const struct report *);
void retries_note_solved(struct backup *, enum cause); /* try the paths with this cause again */
/* After retries_note(): true if the path has failed again, and its quarantine is unchanged. */
bool retries_is_unchanged(const struct job *);
bool retries_is_announced(const struct job *);
/* True for another attempt at a name that the place cannot take. It delays no recovery point. */
bool retries_repeats_refusal(const struct job *);
uint64_t retries_work(struct backup *); /* returns the next due time */
void on_retry_now(void *, struct envelope *);

/* report.c */
void send_progress(struct backup *, enum place_state, struct bytes *take_results);

#endif
