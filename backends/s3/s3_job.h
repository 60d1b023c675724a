#ifndef BACKENDS_S3_S3_JOB_H
#define BACKENDS_S3_S3_JOB_H

/*
 * s3_job - the unit of work in the S3 backend (s3_internal.h). A job is one call of
 * backends/backend.h, or one piece of background work, and sends one request at a time.
 *
 * All jobs of a handle run in the caller's thread. Only http_do() and large hashes run in helper
 * threads (base/system/pool.h). So the handle changes under a job only during a request or a wait.
 */

#include "backends/s3/request/s3_request.h"
#include "base/system/pool.h"

/* Start with zeros. A job may run again after its end. */
struct job {
    struct backend *place;
    struct s3_request request; /* the current request */
    struct report report;      /* of the last failure */
    struct waiter waiter;
    struct job *prev, *next;
    const struct reading *reading; /* of object_read(); else NULL */
    bool is_running;
    enum outcome (*run)(struct job *); /* of job_start() */
    void (*release)(struct job *);
};

void job_init(struct job *, struct backend *, struct fiber *);
/* End the job. Returns `outcome`, and copies the report of a failure. */
enum outcome job_fini(struct job *, enum outcome, struct report *);
/* Run the job while the thread waits. */
enum outcome job_run(struct backend *, struct job *, enum outcome (*run)(struct job *),
    struct report *);
/* Run the job in the background, at most until the handle closes. `release` may be NULL. */
void job_start(struct backend *, struct job *, enum outcome (*run)(struct job *),
    void (*release)(struct job *));

/* ---- for running jobs; a cancelled job gets RETRY ---- */

/* Wait for job_wake(), jobs_wake_all() or the deadline. Check the awaited state in a loop. */
enum outcome job_wait(struct job *, uint64_t until_ms);
void job_wake(struct job *);
void jobs_wake_all(struct backend *);
enum outcome job_sleep(struct job *, uint64_t until_ms);
enum outcome job_call(struct job *, struct http *, struct http_call *); /* http_do() */
/* Call run(arg), which hashes so many bytes, and uses no changing state of the handle. */
void job_compute(struct job *, size_t bytes, void (*run)(void *), void *arg);
/* Call `one` for each index below `count`, in several jobs. Returns the first failure. */
enum outcome job_for_each(struct job *, size_t count,
    enum outcome (*one)(struct job *, size_t index, void *context), void *context);

static inline bool
job_is_cancelled(const struct job *job)
{
    return fiber_is_cancelled(job->waiter.fiber);
}

static inline bool
is_missing(const struct job *job, enum outcome outcome)
{
    return outcome != DONE && job->report.cause == CAUSE_NOT_FOUND;
}

#endif
