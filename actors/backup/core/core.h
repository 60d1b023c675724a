#ifndef ACTORS_BACKUP_CORE_CORE_H
#define ACTORS_BACKUP_CORE_CORE_H
/*
 * core - what all parts of a backup share. Nothing here calls a higher part.
 *
 *     state.h      the backup and its jobs
 *     decide.h     destroy, keep or set aside? Pure functions, without that state
 *     presence.h   has the disk of a paused backup left, or returned?
 *     session.c    sends to the server, and ends a session that has failed
 *     clocks.c     the numbers that order and age the history
 *     job.c        a running job changes the place, and holds the files that it uses
 *     waits.c      asks for a round, and lets a job wait for it
 *
 * A *session* lasts from the opening of the place until it closes or fails. A *job* applies one row
 * or task, in a fiber of its own. A *round* is one flush of the place, which makes the work of all
 * finished jobs durable (rounds/rounds.h).
 */
#include "actors/backup/core/state.h"
#include "actors/manifest/history.h"
#include "actors/manifest/intake.h"
#include "actors/manifest/thinning.h"
#include "backends/place/verification.h"
#include "base/memory.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

enum { RETRY_MIN_MS = 20 };

/* A newer file is set aside next to its path. Its item has that path with this prefix. */
#define NEWER_ITEMS ASIDE_DIRECTORY "/newer"

static inline struct blocking
backup_place(const struct backup *self, struct fiber *fiber)
{
    return (struct blocking){ self->args.kind, self->backend, fiber };
}

static inline struct blocking
job_place(const struct job *job)
{
    return backup_place(job->backup, job->fiber);
}

/* Make a job that writes the item's file to `path`. It is in no list, and owns nothing. */
static inline struct job
job_stand_in(struct job *real, struct item item, char *path)
{
    return (struct job){ .backup = real->backup,
        .real = real,
        .fiber = real->fiber,
        .item = item,
        .content_path = path };
}

static inline bool
backup_has(const struct backup *self, enum backend_trait trait)
{
    return self->args.kind->traits & trait;
}

static inline bool
backup_is_bucket(const struct backup *self)
{
    return !backup_has(self, HAS_NO_NETWORK);
}

/* True if a bucket refuses a COPY: the object is archived, or the service or our keys forbid it. */
static inline bool
is_refused_copy(const struct job *job, enum outcome outcome, const struct report *report)
{
    return backup_is_bucket(job->backup) &&
        (outcome == REFUSED || (outcome == RETRY && report->cause == CAUSE_PERMISSION_DENIED));
}

static inline bool
backup_is_volatile(const struct backup *self)
{
    return !backup_has(self, IS_PERSISTENT);
}

/* False for a retention of zero: a version then ends as soon as a recovery point has passed it. */
static inline bool
backup_keeps_versions(const struct backup *self)
{
    return self->manifest.head.keep_days > 0;
}

/*
 * A disk gets no pool, so its calls block the actor. Rounds rely on that: no job can change the
 * disk during a flush.
 */
static inline struct pool *
backup_pool(const struct backup *self)
{
    return backup_has(self, HAS_NO_NETWORK) ? NULL : host_pool(self->host);
}

static inline bool
backup_has_logged_changes(const struct backup *self)
{
    return self->intake && !intake_is_empty(self->intake);
}

/* session.c */
/* Send to an actor of the server. Sets the message's field `backup`. */
void backup_post(struct backup *, const char *to, struct message, struct body *take);
/* End the session soon, and try again later. */
void backup_fail(struct backup *, const struct report *);
uint64_t backup_backoff_ms(const struct backup *, uint64_t doublings, uint64_t most_ms);
/* True if the failure is a full place, or a full directory of priors. Fewer versions would help. */
bool versions_are_in_the_way(const struct report *);
/* Add the remedy for such a failure. */
void backup_advise_prune(const struct backup *, struct report *);

/* clocks.c */
uint64_t backup_next_arrival(struct backup *);
uint64_t backup_use_ns(struct backup *); /* the clock of actors/manifest/thinning.h */
/*
 * The time from which a row or a candidate point counts, given the time that the server claims for
 * it.
 */
uint64_t backup_since_ns(const struct backup *, uint64_t claimed_ns);

/* job.c */
struct job *job_of_path(const struct backup *, const char *path); /* or NULL */
/* Apply a change, and set its `seq`. In a bucket, the caller first removes anything in the way. */
enum outcome job_change(struct job *, struct change, struct report *);
/* Put the row off, without counting a failure. The reason is for the operator. */
enum outcome job_defer(struct job *, const char *reason, struct report *);
enum outcome job_report_full_manifest(const struct job *, struct report *);
/*
 * Keep other jobs from changing a file that you use. A job's lock covers only its own path, so
 * without this:
 *
 *     1. The job for /b verifies the copy /a, which has the content that /b needs.
 *     2. While it waits for the place, the job for /a replaces that copy.
 *     3. /b gets the new bytes of /a, and is recorded with the hash of the old ones.
 *
 * Test: a_copy_stays_while_another_job_takes_its_content, in backup_apply_test.c.
 */
void job_hold_source(struct job *, const char *path);
void job_drop_source(struct job *);
void job_await_source(struct job *, const char *path); /* until no job holds the path */
/* True if a running job may replace the file at any moment, so that it is too late to hold it. */
bool job_may_replace(const struct backup *, const char *path);

/* waits.c */
enum round_timing {
    ROUND_SOON, /* after a short delay, in which more work can join the round */
    ROUND_NOW,
};

/* Return the number of the first round whose flush will cover the changes made so far. */
static inline uint64_t
rounds_next(const struct rounds *rounds)
{
    return rounds->flushes_begun + 1;
}

void rounds_want(struct backup *, enum round_timing);
void rounds_want_segment(struct backup *); /* a round now, which also writes any waiting items */
/* A client runs `knarr wait`, so do not delay the next segment. */
void rounds_hurry(struct backup *);
void rounds_report_now(struct backup *); /* send a PROGRESS at the end of this turn */
/* Name a file that was set aside in the PROGRESS of the next round. */
void report_extra(struct backup *, enum result_kind, const char *path, uint64_t size);

bool job_await_news(struct job *); /* until the next jobs_wake(); false: cancelled */
void jobs_wake(struct backup *);
/* Wait while the index is being saved. Call before you change it. False: the job is cancelled. */
bool job_await_index(struct job *);
/* Ask for a round at once, and wait until the files written so far are durable. */
enum outcome job_await_flush(struct job *, struct report *);
/* Like job_await_flush(), but unless a client waits, give other jobs time to join the round. */
enum outcome job_await_round(struct job *, struct report *);
/* Wait for a flush, and then for the segment with its items. A full place may fail to write it. */
enum outcome job_await_manifest(struct job *, struct report *);

#endif
