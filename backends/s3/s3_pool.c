/*
 * A thread starts when a job finds no idle thread, and ends with the handle. The limit is one
 * thread for each connection, plus some threads, so that long jobs do not delay all short jobs.
 * After a lost response, many jobs sleep for seconds. These jobs do not count, up to SLEEPERS_MAX.
 */
#include "backends/s3/s3_internal.h"

#include "base/clock.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <utlist.h>

enum { SPARE_THREADS = 8, SLEEPERS_MAX = 256, ENDS_PER_TURN = 64 };

struct pool_thread {
    struct pool_thread *next, *next_idle;
    struct backend *place;
    struct thread *thread;
    struct condition *woken;
    bool is_idle;
};

void
pool_lock(struct backend *self)
{
    mutex_lock(&self->pool.lock);
}

void
pool_unlock(struct backend *self)
{
    mutex_unlock(&self->pool.lock);
}

/* ---- running jobs --------------------------------------------------------------------------- */

static void
execute(struct job *job, struct condition *woken)
{
    struct pool *pool = &job->place->pool;

    job->state = JOB_RUNNING;
    job->woken = woken;
    DL_APPEND(pool->running, job);
    job->outcome = job->run(job);
    DL_DELETE(pool->running, job);
    job->state = JOB_IDLE;
    ask_next(job); /* frees the last response */
    if (job->outcome == DONE)
        job->report = (struct report){ CAUSE_NONE, "" };
    if (job->is_cancelled)
        condition_wake(pool->job_returned);
}

static void
finish(struct job *job)
{
    struct pool *pool = &job->place->pool;

    if (!job->ended)
        return;
    if (job->is_detached) {
        job->ended(job);
        return;
    }
    job->state = JOB_FINISHED;
    DL_APPEND(pool->finished, job);
    if (!pool->is_wakeup_set)
        wakeup_set(pool->wakeup);
    pool->is_wakeup_set = true;
}

static void
work(void *arg)
{
    struct pool_thread *thread = arg;
    struct pool *pool = &thread->place->pool;

    mutex_lock(&pool->lock);
    while (!pool->is_stopping) {
        struct job *job = pool->queued;

        if (thread->is_idle) {
            condition_wait(thread->woken, &pool->lock, NO_DEADLINE);
        } else if (job) {
            DL_DELETE(pool->queued, job);
            execute(job, thread->woken);
            finish(job);
        } else {
            thread->is_idle = true;
            LL_PREPEND2(pool->idle, thread, next_idle);
        }
    }
    mutex_unlock(&pool->lock);
}

static void
add_thread(struct backend *self)
{
    struct pool_thread *thread = memory_new(sizeof *thread);

    thread->place = self;
    thread->woken = condition_new();
    thread->thread = thread_start(work, thread);
    if (!thread->thread) {
        condition_free(&thread->woken);
        free(thread);
        return;
    }
    LL_PREPEND(self->pool.threads, thread);
    self->pool.thread_count++;
}

/* False if the pool has no thread at all. */
static bool
find_thread(struct backend *self)
{
    struct pool *pool = &self->pool;
    struct pool_thread *thread = pool->idle;
    const size_t sleepers = pool->sleepers < SLEEPERS_MAX ? pool->sleepers : SLEEPERS_MAX;

    if (thread) {
        pool->idle = thread->next_idle;
        thread->is_idle = false;
        condition_wake(thread->woken);
    } else if (pool->thread_count < self->bucket->connections + SPARE_THREADS + sleepers) {
        add_thread(self);
    }
    return pool->thread_count > 0;
}

void
job_start(struct backend *self, struct job *job, enum outcome (*run)(struct job *),
    void (*ended)(struct job *))
{
    assert(job->state == JOB_IDLE);
    job->place = self;
    job->run = run;
    job->ended = ended;
    if (self->pool.is_stopping || find_thread(self)) {
        job->state = JOB_QUEUED;
        DL_APPEND(self->pool.queued, job);
        return;
    }
    job->outcome =
        report_set(&job->report, RETRY, CAUSE_BUSY, "%s: cannot start a thread", self->name);
    finish(job);
}

enum outcome
job_run(struct backend *self, struct job *job, enum outcome (*run)(struct job *),
    struct report *report)
{
    struct condition *woken = condition_new();

    job->place = self;
    job->run = run;
    pool_lock(self);
    execute(job, woken);
    pool_unlock(self);
    condition_free(&woken);
    if (job->outcome != DONE)
        *report = job->report;
    return job->outcome;
}

void
job_end_at(struct backend *self, struct job *job, uint64_t due_ms, void (*ended)(struct job *))
{
    job->place = self;
    job->ended = ended;
    job->due_ms = due_ms;
    finish(job);
}

static void
interrupt(struct job *job)
{
    job->is_cancelled = true;
    if (job->call)
        http_cancel(job->http, job->call);
    job_wake(job);
}

void
job_cancel(struct job *job)
{
    struct pool *pool;

    if (job->state == JOB_IDLE)
        return;
    pool = &job->place->pool;
    interrupt(job);
    while (job->state == JOB_RUNNING)
        condition_wait(pool->job_returned, &pool->lock, NO_DEADLINE);
    if (job->state == JOB_QUEUED)
        DL_DELETE(pool->queued, job);
    if (job->state == JOB_FINISHED)
        DL_DELETE(pool->finished, job);
    job->state = JOB_IDLE;
}

/* ---- waiting in a job ----------------------------------------------------------------------- */

enum outcome
job_cancelled(struct job *job)
{
    return report_set(&job->report, RETRY, CAUSE_BUSY, "%s: the request was cancelled",
        job->place->name);
}

enum outcome
job_wait(struct job *job, uint64_t until_ms)
{
    if (!job->is_cancelled)
        condition_wait(job->woken, &job->place->pool.lock, until_ms);
    return job->is_cancelled ? job_cancelled(job) : DONE;
}

void
job_wake(struct job *job)
{
    if (job->state == JOB_RUNNING)
        condition_wake(job->woken);
}

void
pool_wake_all(struct backend *self)
{
    for (struct job *job = self->pool.running; job; job = job->next)
        job_wake(job);
}

enum outcome
job_sleep(struct job *job, uint64_t until_ms)
{
    struct pool *pool = &job->place->pool;

    pool->sleepers++;
    if (pool->queued && !job->is_cancelled && clock_ms() < until_ms)
        find_thread(job->place);
    while (!job->is_cancelled && clock_ms() < until_ms)
        job_wait(job, until_ms);
    pool->sleepers--;
    return job->is_cancelled ? job_cancelled(job) : DONE;
}

enum outcome
job_call(struct job *job, struct http *http, struct http_call *call)
{
    enum outcome outcome;

    if (job->is_cancelled)
        return job_cancelled(job);
    job->http = http;
    job->call = call;
    pool_unlock(job->place);
    outcome = http_do(http, call, &job->report);
    pool_lock(job->place);
    job->call = NULL;
    return outcome;
}

/* ---- a loop in several threads -------------------------------------------------------------- */

struct loop {
    struct job *owner;
    enum outcome (*one)(struct job *, size_t index, void *context);
    void *context;
    size_t next, count, done;
    enum outcome outcome;
    struct report report;
};

struct helper {
    struct job job; /* must be first */
    struct loop *loop;
};

static void
take_part(struct job *job, struct loop *loop)
{
    while (loop->next < loop->count && !job->is_cancelled) {
        const enum outcome outcome = loop->one(job, loop->next++, loop->context);

        if (outcome != DONE && loop->outcome == DONE) {
            loop->outcome = outcome;
            loop->report = job->report;
        }
        if (++loop->done == loop->count)
            job_wake(loop->owner);
    }
}

static enum outcome
help(struct job *job)
{
    take_part(job, ((struct helper *) job)->loop);
    return DONE;
}

/* The owner works, too. So the loop ends even if no helper gets a thread. */
enum outcome
job_for_each(struct job *job, size_t count,
    enum outcome (*one)(struct job *, size_t index, void *context), void *context)
{
    const size_t connections = (size_t) job->place->bucket->connections;
    const size_t width = count < connections ? count : connections;
    struct helper *helpers = width > 1 ? memory_new((width - 1) * sizeof *helpers) : NULL;
    struct loop loop = { .owner = job, .one = one, .context = context, .count = count };

    for (size_t i = 0; i + 1 < width; i++) {
        helpers[i].loop = &loop;
        job_start(job->place, &helpers[i].job, help, NULL);
    }
    take_part(job, &loop);
    while (loop.done < count && job_wait(job, NO_DEADLINE) == DONE)
        continue;
    loop.next = count;
    for (size_t i = 0; i + 1 < width; i++)
        job_cancel(&helpers[i].job);
    free(helpers);
    job->report = loop.report;
    return job->is_cancelled ? job_cancelled(job) : loop.outcome;
}

/* ---- the thread that uses the handle -------------------------------------------------------- */

/* The first finished job that is due, or else the job that is due next; or NULL. */
static struct job *
next_finished(const struct pool *pool, uint64_t now_ms)
{
    struct job *next = pool->finished;

    for (struct job *job = next; job && next->due_ms > now_ms; job = job->next)
        if (job->due_ms < next->due_ms)
            next = job;
    return next;
}

int
pool_watch(struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    const struct pool *pool = &self->pool;
    const uint64_t now_ms = clock_ms();
    const struct job *next = next_finished(pool, now_ms);

    if (next) {
        const uint64_t left_ms = next->due_ms > now_ms ? next->due_ms - now_ms : 0;

        if (*timeout_ms < 0 || left_ms < (uint64_t) *timeout_ms)
            *timeout_ms = left_ms < INT_MAX ? (int) left_ms : INT_MAX;
    }
    if (limit < 1 || (!pool->queued && !pool->running))
        return 0;
    fds[0] = (struct pollfd){ .fd = wakeup_fd(pool->wakeup), .events = POLLIN };
    return 1;
}

void
pool_turn(struct backend *self)
{
    struct pool *pool = &self->pool;

    if (pool->is_wakeup_set)
        wakeup_clear(pool->wakeup);
    pool->is_wakeup_set = false;
    for (int i = 0; i < ENDS_PER_TURN; i++) {
        const uint64_t now_ms = clock_ms();
        struct job *job = next_finished(pool, now_ms);

        if (!job || job->due_ms > now_ms)
            return;
        DL_DELETE(pool->finished, job);
        job->state = JOB_IDLE;
        job->ended(job);
    }
}

enum outcome
pool_init(struct backend *self, struct report *report)
{
    self->pool.wakeup = wakeup_new();
    if (!self->pool.wakeup)
        return report_errno(report, errno, "%s: cannot create a wakeup descriptor", self->name);
    mutex_init(&self->pool.lock);
    self->pool.job_returned = condition_new();
    return DONE;
}

void
pool_stop(struct backend *self)
{
    struct pool *pool = &self->pool;
    struct pool_thread *thread, *next;

    pool->is_stopping = true;
    for (struct job *job = pool->running; job; job = job->next)
        interrupt(job);
    for (thread = pool->idle; thread; thread = thread->next_idle)
        condition_wake(thread->woken);
    pool_unlock(self);
    LL_FOREACH_SAFE(pool->threads, thread, next)
    {
        thread_join(&thread->thread);
        condition_free(&thread->woken);
        free(thread);
    }
    pool_lock(self);
}

void
pool_fini(struct backend *self)
{
    struct pool *pool = &self->pool;

    while (pool->queued || pool->finished) {
        struct job *job = pool->queued ? pool->queued : pool->finished;

        job_cancel(job);
        if (job->ended)
            job->ended(job);
    }
    condition_free(&pool->job_returned);
    wakeup_free(&pool->wakeup);
}
