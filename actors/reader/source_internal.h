#ifndef ACTORS_READER_SOURCE_INTERNAL_H
#define ACTORS_READER_SOURCE_INTERNAL_H

/*
 * source_internal - shared by the parts of source.h.
 *
 *     source.c   chooses the source; reads from the backups that serve reads
 *     origin.c   reads from the last source: the primary, or the backups that stand in
 *     placeholders.c   reads a file of which the primary has only a placeholder
 */

#include "actors/reader/source.h"

enum { LAST_TIMEOUT_MS = 10000 }; /* of silence, for the last backup that may have the content */

/* One call of source_read(). */
struct job {
    struct sources *all;
    struct fiber *fiber;
    enum source_choice choice;
    const struct source_options *options;
    struct reading *reading;
    struct report *report;
    struct source_receipt receipt;
    struct file file;
    struct read_order *order;           /* held */
    struct envelope *routed;            /* or NULL */
    const struct conf_backend *unheard; /* did not answer, and may have files of its own */
    bool repairs, is_edited;            /* as in LOCATE */
    enum cause unheard_cause;           /* placeholders.c */
    bool is_lost;                       /* as in LOCATED */
    bool begins_again;
};

/*
 * Wait for the answer to the newest ticket. `backup` is 0, or 1 + the serial number of a backup
 * whose BACKUP_ADVANCES extends the wait. NULL: a timeout, or the reader ends.
 */
struct envelope *job_await(struct job *, uint64_t backup, uint64_t due_ms);
const struct conf *job_conf(const struct job *);
enum outcome job_begin_again(struct job *);
bool job_is_hashed(const struct job *); /* as in READ_BACKUP */
/* Return the backup's turn among the backups that may answer now; else BACKUPS_MAX. */
size_t job_turn_of(const struct job *, uint64_t serial);

enum outcome origin_read(struct job *);
bool origin_await_opening(struct job *); /* wait a moment, if some place may not be open yet */
/*
 * Read from any backup. `failure` and the report are the primary's, and stay if no backup helps.
 * For a released file, `failure` is DONE.
 */
enum outcome origin_read_backups(struct job *, enum outcome failure);
void origin_ask_for_repair(const struct job *); /* the primary's file has another hash */

enum outcome placeholder_read(struct job *);
/* For origin.c, if the job's file is a placeholder. A backup that has not answered has TIMEOUT. */
bool placeholder_may_ask(const struct job *, uint64_t serial);
void placeholder_note_failure(struct job *, uint64_t serial, enum cause);

#endif
