#ifndef ACTORS_JOURNAL_ROWS_ROWS_H
#define ACTORS_JOURNAL_ROWS_ROWS_H

/*
 * rows - keeps the catalog's row of each path equal to the primary. This part touches no file.
 *
 *     rows.c         the rows follow each change
 *     leader_rows.c  on a standby, they get the leader's numbers
 *     inspection.c   completes rows that lack a hash, or are uncertain after a failed change
 *     findings.c     the known faults of each place; see findings.h
 *     folder_owners.c  the marks of private copies; see folder_owners.h
 *     unverified.c   the files whose right bytes only a backup may have; see unverified.h
 *     uploads.c      the parts of unfinished uploads; see uploads.h
 */

#include "actors/journal/core/context.h"

enum { PARENT_MODE = 0755 }; /* of a directory that a backend creates on demand */

/* rows.c */
void on_list_rows(void *, struct envelope *);
void rows_load(struct journal *); /* sets `lost_position` */
/* Return the recorded version of a file: unknown if the row is uncertain, or has no hash. */
struct fingerprint row_fingerprint(const struct catalog_row *);
/* Look that version up by path. It is also unknown during a change of the path. */
struct fingerprint rows_fingerprint(struct journal *, const char *path);
/* Read the row. True if it still has this position, is certain, and no change is under way. */
bool rows_is_current(struct journal *, const char *path, uint64_t position, struct catalog_row *);
bool rows_have(struct journal *, const struct op *);   /* the rows already show the change */
void rows_expect(struct journal *, const struct op *); /* before the primary gets the change */
void rows_note(struct journal *, const struct op *);   /* the primary has applied the change */
void rows_note_refused(struct journal *, const struct op *);
/* Mark the row as uncertain. The row will take the state of the primary's file. */
void rows_mark_uncertain(struct journal *, const char *path);
void rows_note_touched(struct journal *, const char *path, uint64_t seq, uint64_t mtime_ns);
/* Give the row a new position, after its parents, so that the backups get it again. */
void rows_renew(struct journal *, struct catalog_row);

/* leader_rows.c */
void rows_note_from_leader(struct journal *,
    const struct op *); /* rows_note() for a change from the leader */

/* inspection.c */
void inspection_open(struct journal *);
void inspection_close(struct journal *);
void inspection_soon(struct journal *);
void inspection_note_refusal(struct journal *); /* outdates an unanswered INSPECT */
/* Return true if a write of this path may leave its row without a hash for good. */
bool path_needs_no_hash(const struct journal *, const char *path);
/* Return true for a file that should have a hash, and has none yet. */
bool row_lacks_hash(const struct journal *, const struct catalog_row *);
bool inspection_will_hash(const struct journal *, const struct catalog_row *);
uint64_t inspection_backoff_ms(const struct journal *); /* grows while a file is unreadable */
uint64_t inspection_work(struct journal *);             /* returns the next due time */
void inspection_take_answer(struct journal *, const struct message_inspected *, struct view rows);

#endif
