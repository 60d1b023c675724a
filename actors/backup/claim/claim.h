#ifndef ACTORS_BACKUP_CLAIM_CLAIM_H
#define ACTORS_BACKUP_CLAIM_CLAIM_H
/*
 * claim - opens a backup's place, and makes sure that it is ours and stays ours.
 *
 * The path in ov.conf may lead to the wrong disk, to an empty mount point, or to a place that
 * another server has taken. So we check the marker before we change anything, and again from time
 * to time, which we call a *renewal*. backends/place/ownership.h has the rules.
 *
 *     opening.c      opens the place and its manifest
 *     claim.c        the marker: is this place ours?
 *     kit.c          stores the recovery kit beside the marker
 *     folder_file.c  stores the record of the watched folders beside the manifest
 */
#include "actors/backup/core/core.h"

/* opening.c */
/* Set `backend` and `manifest` for a session. After a failure, the caller closes both. */
enum outcome claim_open(struct backup *, struct fiber *, struct report *);
/* Redo the intake log of a closed place, so that a reader sees all acknowledged changes. */
void claim_redo_intake(struct backup *);
#define WAS_PLAIN "was_plain" /* a number in the index, until a session has taken note */
/*
 * Call this before you write our marker to a plain place, so that an encrypted backup erases its
 * hashes. After a failure, the place must stay as it is.
 */
enum outcome claim_note_plain(struct backup *, const char *id, struct report *);
/* Create the directory for the index of the place with this id, and return its path. */
char *claim_make_index(const struct backup *, const char *id);
void claim_remove_index(const struct backup *, const char *id); /* which must be closed */

/* claim.c */
struct claim *claim_new(struct backup *, const struct message_assign *, struct view knowns);
void claim_free(struct claim **);
/* Check that the place is ours, and write our marker. Call before you open it for changes. */
enum outcome claim_check(struct backup *, struct fiber *, struct report *);
/*
 * Check that the new handle leads to the place that claim_check() has seen. Otherwise:
 *
 *     1. claim_check() finds our marker on the disk.
 *     2. The disk is unmounted. We open its mount point, which happens not to be empty.
 *     3. We write the backup's files there, onto the wrong disk.
 *
 * Test: a_disk_that_goes_after_its_check_is_not_replaced_by_its_mount_point, in claim_test.c.
 */
enum outcome claim_check_writer(struct backup *, struct report *);
/* Check the marker of a closed place before a read. */
enum outcome claim_check_reader(struct backup *, struct fiber *, struct report *);
bool claim_has_account(const struct claim *, const char *name);
/* Check that the configured path still leads to the directory that we have open. */
enum outcome claim_check_path(struct backup *, struct report *);
bool claim_is_at_path(const struct backup *, struct backend *); /* false without a directory */
/* Why the place denies us its marker or its manifest; or "". */
const char *claim_refusal(const struct backup *);
/*
 * Write the marker if the next segment depends on it: if it would void the segment's recovery point,
 * or if the place was too full for it when the session began. In the second case, without this:
 *
 *     1. The server restarts. The disk is full, so its marker does not get the new run.
 *     2. Some space is freed, and we write segments with the changes of that run.
 *     3. The primary dies. A recovery finds changes from a run that the marker does not list, takes
 *        them for those of another server, and refuses.
 *
 * Test: no_segment_has_changes_of_a_run_that_the_marker_lacks, in claim_test.c.
 */
enum outcome claim_prepare_segment(struct backup *, struct blocking, struct report *);
/* Return true if the marker is written before each segment. The renewals then only read it. */
bool claim_precedes_segments(const struct claim *);
uint64_t claim_due_ms(const struct backup *);
void claim_want_read(struct backup *); /* read the marker again at once */
fiber_job claim_renew; /* check the path and the marker, and renew the marker's numbers */

/* kit.c */
void on_kit(void *, struct envelope *);
fiber_job kit_store;                /* a failure only causes a later attempt */
uint64_t kit_work(struct backup *); /* returns the next due time */

/* folder_file.c */
void folder_file_take(struct backup *, struct view record); /* the body of a TUNE */
/* Read the record that the place has now. `record` is empty if it has none, or only a damaged one. */
enum outcome folder_file_read(struct backup *, struct fiber *, struct body *record,
    struct report *);
/* Show the record of a closed place to a journal that wants it, and wait until it has the marks. */
enum outcome folder_file_show(struct backup *, struct fiber *, struct report *);
bool folder_file_is_due(const struct backup *);
/* Call in each round, before its segment. A full place, or one that refuses the file, is no failure. */
enum outcome folder_file_store(struct backup *, struct blocking, struct report *);

#endif
