#ifndef BACKENDS_S3_S3_POOL_H
#define BACKENDS_S3_S3_POOL_H

/*
 * s3_pool - the threads of a handle, and the jobs that the threads run.
 *
 *     IDLE ──job_start──▶ QUEUED ──▶ RUNNING ──▶ FINISHED ──pool_turn──▶ IDLE, ended()
 *
 * A job is a function that may block. One lock protects the whole handle, with all caches. A job
 * holds the lock, except while the job waits or computes a hash. So the state changes under a job
 * only during a request or a wait. All functions need the lock, except pool_init, pool_lock and job_run.
 *
 * The number of threads is limited. So a job may wait for a running job, but never for a queued job
 * or for a client.
 */

#include "backends/s3/request/s3_ask.h"
#include "base/system/thread.h"

#include <poll.h>

/* Start with a zeroed struct. An IDLE job may start again, unless the job was cancelled. */
struct job {
    struct backend *place;
    struct ask ask; /* the current request */
    enum outcome outcome;
    struct report report; /* unless the outcome is DONE */
    bool is_cancelled;    /* all further requests and waits fail */
    bool is_detached;     /* `ended` only frees the job, and needs no pool_turn() */

    enum { JOB_IDLE, JOB_QUEUED, JOB_RUNNING, JOB_FINISHED } state;
    struct job *prev, *next;
    enum outcome (*run)(struct job *);
    void (*ended)(struct job *);
    uint64_t due_ms;         /* FINISHED: the earliest time for `ended` */
    struct condition *woken; /* RUNNING: of the thread */
    struct http *http;       /* during job_call() */
    struct http_call *call;
};

struct pool {
    struct mutex lock;
    struct job *queued, *running, *finished;
    struct pool_thread *threads, *idle;
    size_t thread_count, sleepers;
    struct condition *job_returned;
    struct wakeup *wakeup; /* set when a job has finished */
    bool is_wakeup_set, is_stopping;
};

enum outcome pool_init(struct backend *, struct report *);
/* Cancel the running jobs, and end the threads. No further job runs. */
void pool_stop(struct backend *);
/* After pool_stop(). Calls `ended` of the remaining jobs, with `is_cancelled` set. */
void pool_fini(struct backend *);
void pool_lock(struct backend *);
void pool_unlock(struct backend *);
/* As in struct backend_kind. pool_turn() calls `ended` of finished jobs, with the lock. */
int pool_watch(struct backend *, struct pollfd *, int limit, int *timeout_ms);
void pool_turn(struct backend *);

/* Queue the job. `ended` may be NULL. */
void job_start(struct backend *, struct job *, enum outcome (*run)(struct job *),
    void (*ended)(struct job *));
/* Run the job in the calling thread, which does not have the lock. */
enum outcome job_run(struct backend *, struct job *, enum outcome (*run)(struct job *),
    struct report *);
/* Run nothing, but call `ended` at `due_ms`. */
void job_end_at(struct backend *, struct job *, uint64_t due_ms, void (*ended)(struct job *));
/* Interrupt the job, and wait until the job is IDLE. `ended` is not called. */
void job_cancel(struct job *);

/* ---- for running jobs; after job_cancel(), the result is RETRY ---- */

/* Wait for job_wake(), pool_wake_all() or the deadline. Check the awaited state in a loop. */
enum outcome job_wait(struct job *, uint64_t until_ms);
void job_wake(struct job *);
void pool_wake_all(struct backend *);
enum outcome job_sleep(struct job *, uint64_t until_ms);
enum outcome job_call(struct job *, struct http *, struct http_call *); /* http_do() */
enum outcome job_cancelled(struct job *); /* writes the report of a cancelled job */
/* Call `one` for each index below `count`, in several threads. Returns the first failure. */
enum outcome job_for_each(struct job *, size_t count,
    enum outcome (*one)(struct job *, size_t index, void *context), void *context);

static inline bool
is_missing(const struct job *job, enum outcome outcome)
{
    return outcome != DONE && job->report.cause == CAUSE_NOT_FOUND;
}

#endif
