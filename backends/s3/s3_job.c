#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/clock.h"

#include <utlist.h>

enum { COMPUTE_HERE_BYTES = 64 << 10 };

void
job_init(struct job *job, struct backend *self, struct fiber *fiber)
{
    job->place = self;
    job->waiter = (struct waiter){ .pool = self->pool, .fiber = fiber };
    job->is_running = true;
    DL_APPEND(self->jobs, job);
}

enum outcome
job_fini(struct job *job, enum outcome outcome, struct report *report)
{
    DL_DELETE(job->place->jobs, job);
    job->is_running = false;
    s3_next_request(job); /* frees the last response */
    if (outcome != DONE)
        *report = job->report;
    return outcome;
}

enum outcome
job_run(struct backend *self, struct job *job, enum outcome (*run)(struct job *),
    struct report *report)
{
    job_init(job, self, NULL);
    return job_fini(job, run(job), report);
}

static enum outcome
run_in_background(struct fiber *fiber, void *self, void *arg, struct report *report)
{
    struct job *job = arg;

    job_init(job, self, fiber);
    job_fini(job, job->run(job), report);
    if (job->release)
        job->release(job);
    return DONE;
}

void
job_start(struct backend *self, struct job *job, enum outcome (*run)(struct job *),
    void (*release)(struct job *))
{
    job->run = run;
    job->release = release;
    job->is_running = true;
    fiber_start(&self->background, run_in_background, NULL, job);
}

/* ---- waiting -------------------------------------------------------------------------------- */

enum outcome
job_wait(struct job *job, uint64_t until_ms)
{
    return pool_wait(&job->waiter, until_ms) ? DONE : report_cancelled(&job->report);
}

void
job_wake(struct job *job)
{
    pool_wake(&job->waiter);
}

void
jobs_wake_all(struct backend *self)
{
    for (struct job *job = self->jobs; job; job = job->next)
        job_wake(job);
}

enum outcome
job_sleep(struct job *job, uint64_t until_ms)
{
    while (clock_ms() < until_ms && job_wait(job, until_ms) == DONE)
        continue;
    return job_is_cancelled(job) ? report_cancelled(&job->report) : DONE;
}

/* ---- in a helper thread --------------------------------------------------------------------- */

struct exchange {
    struct http *http;
    struct http_call *call;
    struct report *report;
    enum outcome outcome;
};

static void
run_exchange(void *arg)
{
    struct exchange *self = arg;

    self->outcome = http_do(self->http, self->call, self->report);
}

static void
interrupt_exchange(void *arg)
{
    const struct exchange *self = arg;

    http_cancel(self->http, self->call);
}

enum outcome
job_call(struct job *job, struct http *http, struct http_call *call)
{
    struct exchange exchange = { http, call, &job->report, RETRY };

    if (!pool_call(job->place->pool, job->waiter.fiber, run_exchange, interrupt_exchange,
            &exchange))
        return report_cancelled(&job->report);
    return exchange.outcome;
}

void
job_compute(struct job *job, size_t bytes, void (*run)(void *), void *arg)
{
    if (bytes <= COMPUTE_HERE_BYTES ||
        !pool_call(job->place->pool, job->waiter.fiber, run, NULL, arg))
        run(arg);
}

/* ---- a loop in several jobs ----------------------------------------------------------------- */

struct loop {
    struct job *owner;
    enum outcome (*one)(struct job *, size_t index, void *context);
    void *context;
    enum outcome outcome;
};

static void
run_one(struct fiber *fiber, size_t index, void *arg)
{
    struct loop *loop = arg;
    struct job job = { 0 };
    enum outcome outcome;

    job_init(&job, loop->owner->place, fiber);
    outcome = loop->one(&job, index, loop->context);
    if (job_fini(&job, loop->outcome == DONE ? outcome : DONE, &loop->owner->report) != DONE)
        loop->outcome = outcome;
}

enum outcome
job_for_each(struct job *job, size_t count,
    enum outcome (*one)(struct job *, size_t index, void *context), void *context)
{
    struct loop loop = { job, one, context, DONE };

    if (!pool_for_each(job->place->pool, job->waiter.fiber, count,
            (size_t) job->place->bucket->connections, run_one, &loop))
        return report_cancelled(&job->report);
    return loop.outcome;
}
