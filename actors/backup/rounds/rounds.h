#ifndef ACTORS_BACKUP_ROUNDS_ROUNDS_H
#define ACTORS_BACKUP_ROUNDS_ROUNDS_H
/*
 * rounds - takes each row from its OFFER to the PROGRESS that reports it as durable.
 *
 * Each row gets a *job*, which applies it in a fiber. Flushes are slow, so many jobs share one, as
 * in a group commit. We call that a *round*. It writes a segment of the manifest that announces the
 * new rows, and flushes the place. After that, the new rows may change their files, and the rows
 * that had already ended are durable.
 *
 *     rounds.c   segment, flush, PROGRESS; the shorter way through the intake log
 *     jobs.c     the rows under way, their order, and their results
 */
#include "actors/backup/core/core.h"

/* rounds.c */
void rounds_begin(struct backup *);
uint64_t rounds_work(struct backup *); /* returns the next due time */
fiber_job rounds_finish;               /* before a pause or the end */

/* jobs.c */
void on_offer(void *, struct envelope *);
void on_offered(void *, struct envelope *);
void on_task(void *, struct envelope *);
void jobs_announce(struct backup *); /* put the rows of the new jobs into the next segment */
void jobs_release(struct backup *);  /* after that segment is durable: let them lock their paths */
bool jobs_start(struct backup *);    /* true: call again soon */
void jobs_start_maintenance(struct backup *);
void jobs_drop(struct backup *); /* before the handle closes */
void job_move(struct job *, enum job_state);
void job_record(struct job *, enum outcome, const struct report *); /* end the job */
void job_free(struct job *);

#endif
