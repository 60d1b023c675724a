#include "base/system/fiber.h"

#include "base/memory.h"
#include "base/system/coroutine.h"

#include <assert.h>
#include <stdlib.h>
#include <utlist.h>

enum { SPARE_MAX = 32 }; /* stacks that wait for the next job */

/* A queued fiber has no coroutine yet, and a spare fiber has no job. */
struct fiber {
    struct fiber *prev, *next;
    struct fiber *paused_prev, *paused_next;
    struct fiber *woken_prev, *woken_next;
    bool is_resumed, is_woken;
    struct fibers *fibers;
    struct coroutine *coroutine;
    enum { RUNS, WAITS, HAS_ENDED } state;
    struct order {
        fiber_job *job;
        fiber_ended *ended;
        void *arg;
    } order;
    enum outcome outcome;
    struct report report;
};

static void
run_jobs(void *arg)
{
    struct fiber *self = arg;

    for (;;) {
        self->report = (struct report){ CAUSE_NONE, "" };
        self->outcome = self->order.job(self, self->fibers->owner, self->order.arg, &self->report);
        self->state = HAS_ENDED;
        coroutine_yield(self->coroutine);
    }
}

static void
fiber_free(struct fiber *self)
{
    coroutine_free(&self->coroutine);
    free(self);
}

static void begin_queued(struct fibers *);

static void
end(struct fiber *self)
{
    struct fibers *fibers = self->fibers;
    const struct order order = self->order;
    const enum outcome outcome = self->outcome;
    const struct report report = self->report;

    DL_DELETE(fibers->running, self);
    fibers->running_count--;
    if (fibers->spare_count < SPARE_MAX) {
        LL_PREPEND(fibers->spare, self);
        fibers->spare_count++;
    } else {
        fiber_free(self);
    }
    begin_queued(fibers);
    if (order.ended && !fibers->is_cancelled)
        order.ended(fibers->owner, order.arg, outcome, &report);
}

static void
resume(struct fiber *self)
{
    if (self->is_woken)
        DL_DELETE2(self->fibers->woken, self, woken_prev, woken_next);
    self->is_woken = false;
    self->state = RUNS;
    coroutine_resume(self->coroutine);
    if (self->state == HAS_ENDED)
        end(self);
}

static void
begin(struct fibers *fibers, struct order order)
{
    struct fiber *self = fibers->spare;

    if (self) {
        LL_DELETE(fibers->spare, self);
        fibers->spare_count--;
    } else {
        self = memory_new(sizeof *self);
        self->fibers = fibers;
        self->coroutine = coroutine_new(run_jobs, self);
    }
    self->order = order;
    DL_APPEND(fibers->running, self);
    fibers->running_count++;
    resume(self);
}

/* Start queued jobs. Only the outermost call loops, so a long queue needs no deep stack. */
static void
begin_queued(struct fibers *fibers)
{
    if (fibers->is_starting)
        return;
    fibers->is_starting = true;
    while (fibers->queued && fibers->running_count < fibers->limit) {
        struct fiber *queued = fibers->queued;
        const struct order order = queued->order;

        DL_DELETE(fibers->queued, queued);
        fiber_free(queued);
        begin(fibers, order);
    }
    fibers->is_starting = false;
}

void
fiber_start(struct fibers *fibers, fiber_job *job, fiber_ended *ended, void *arg)
{
    struct fiber *queued;

    if (fibers->limit == 0) {
        struct report report = { CAUSE_NONE, "" };
        const enum outcome outcome = job(NULL, fibers->owner, arg, &report);

        if (ended)
            ended(fibers->owner, arg, outcome, &report);
        return;
    }
    if (fibers->running_count < fibers->limit) {
        begin(fibers, (struct order){ job, ended, arg });
        return;
    }
    queued = memory_new(sizeof *queued);
    queued->order = (struct order){ job, ended, arg };
    DL_APPEND(fibers->queued, queued);
}

bool
fiber_is_cancelled(const struct fiber *self)
{
    return self && self->fibers->is_cancelled;
}

bool
fiber_wait(struct fiber *self, const bool *is_over)
{
    while (!*is_over && !fiber_is_cancelled(self)) {
        self->state = WAITS;
        coroutine_yield(self->coroutine);
    }
    return !fiber_is_cancelled(self);
}

void
fiber_wake(struct fiber *self)
{
    if (self->state == WAITS)
        resume(self);
}

void
fiber_wake_later(struct fiber *self)
{
    if (self->state != WAITS || self->is_woken)
        return;
    self->is_woken = true;
    DL_APPEND2(self->fibers->woken, self, woken_prev, woken_next);
}

void
fiber_pause(struct fiber *self)
{
    if (!self)
        return;
    self->is_resumed = false;
    DL_APPEND2(self->fibers->paused, self, paused_prev, paused_next);
    fiber_wait(self, &self->is_resumed);
    DL_DELETE2(self->fibers->paused, self, paused_prev, paused_next);
}

bool
fibers_resume(struct fibers *fibers)
{
    if (fibers->paused) {
        fibers->paused->is_resumed = true;
        fiber_wake(fibers->paused);
    }
    while (fibers->woken)
        resume(fibers->woken);
    return fibers->paused != NULL;
}

void
fibers_cancel(struct fibers *fibers)
{
    fibers->is_cancelled = true;
    while (fibers->running) {
        assert(fibers->running->state == WAITS);
        fiber_wake(fibers->running);
    }
    while (fibers->spare) {
        struct fiber *spare = fibers->spare;

        LL_DELETE(fibers->spare, spare);
        fiber_free(spare);
    }
    *fibers = (struct fibers){ .owner = fibers->owner, .limit = fibers->limit };
}
