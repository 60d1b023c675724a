#include "base/system/pool.h"

#include "base/clock.h"
#include "base/memory.h"

#include <assert.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <utlist.h>

enum { THREADS_MAX = 256, DESCRIPTORS_MAX = 16, SLEEP_MAX_MS = 3600000 };

/* The threads for one kind of call, and the calls that wait for such a thread. */
struct queue {
    struct call *calls;
    struct helper *idle;
    size_t helper_count, helpers_max;
};

struct call {
    struct call *prev, *next;
    enum { QUEUED, RUNNING, RETURNED, COLLECTED } state;
    struct queue *queue;
    const char *thread_name;
    void (*run)(void *);
    void *arg;
    struct waiter waiter;
};

struct helper {
    struct helper *next, *next_idle;
    struct pool *pool;
    struct queue *queue;
    const char *name;
    struct thread *thread;
    struct condition *woken;
    bool is_idle;
};

struct pool {
    struct waiter *waiting, *watching, *ready; /* watching: with a deadline or a descriptor */
    struct helper *helpers;
    struct waiter *computing_jobs; /* in the order of their calls */

    struct mutex mutex; /* for the rest, and for the state of each call */
    struct queue blocking, computing;
    struct call *returned;
    struct condition *has_returned;
    struct wakeup *wakeup; /* NULL before the first call */
    bool is_wakeup_set, is_stopping;
};

/* ---- waits ---------------------------------------------------------------------------------- */

static void
move(struct waiter *waiter, struct waiter **list)
{
    if (waiter->list)
        DL_DELETE(*waiter->list, waiter);
    waiter->list = list;
    if (list)
        DL_APPEND(*list, waiter);
}

bool
pool_wait(struct waiter *waiter, uint64_t until_ms)
{
    struct pool *self = waiter->pool;

    waiter->until_ms = until_ms;
    waiter->is_over = false;
    move(waiter, until_ms != NO_DEADLINE || waiter->fd ? &self->watching : &self->waiting);
    if (waiter->fiber)
        fiber_wait(waiter->fiber, &waiter->is_over);
    while (!waiter->fiber && !waiter->is_over)
        pool_serve(self);
    move(waiter, NULL);
    return !fiber_is_cancelled(waiter->fiber);
}

void
pool_wake(struct waiter *waiter)
{
    if (waiter->list && waiter->list != &waiter->pool->ready)
        move(waiter, &waiter->pool->ready);
}

bool
pool_lock(struct waiter **lock, struct waiter *waiter)
{
    DL_APPEND2(*lock, waiter, ahead, behind);
    while (*lock != waiter)
        if (!pool_wait(waiter, NO_DEADLINE))
            return false;
    return true;
}

void
pool_unlock(struct waiter **lock, struct waiter *waiter)
{
    DL_DELETE2(*lock, waiter, ahead, behind);
    if (*lock)
        pool_wake(*lock);
}

/* ---- calls in helper threads ---------------------------------------------------------------- */

static void
execute(struct pool *self, struct call *call)
{
    DL_DELETE(call->queue->calls, call);
    call->state = RUNNING;
    mutex_unlock(&self->mutex);
    call->run(call->arg);
    mutex_lock(&self->mutex);
    call->state = RETURNED;
    DL_APPEND(self->returned, call);
    condition_wake(self->has_returned);
    if (!self->is_wakeup_set)
        wakeup_set(self->wakeup);
    self->is_wakeup_set = true;
}

static void
helper_main(void *arg)
{
    struct helper *helper = arg;
    struct pool *self = helper->pool;

    prctl(PR_SET_NAME, helper->name); /* for top and perf */
    mutex_lock(&self->mutex);
    while (!self->is_stopping) {
        if (helper->is_idle) {
            condition_wait(helper->woken, &self->mutex, NO_DEADLINE);
        } else if (helper->queue->calls) {
            execute(self, helper->queue->calls);
        } else {
            helper->is_idle = true;
            LL_PREPEND2(helper->queue->idle, helper, next_idle);
        }
    }
    mutex_unlock(&self->mutex);
}

static void
add_helper(struct pool *self, const struct call *call)
{
    struct helper *helper = memory_new(sizeof *helper);

    if (!self->wakeup)
        self->wakeup = wakeup_new();
    helper->pool = self;
    helper->queue = call->queue;
    helper->name = call->thread_name;
    helper->woken = condition_new();
    helper->thread = self->wakeup ? thread_start(helper_main, helper) : NULL;
    if (!helper->thread) {
        condition_free(&helper->woken);
        free(helper);
        return;
    }
    LL_PREPEND(self->helpers, helper);
    call->queue->helper_count++;
}

/* Queue a call for a helper thread. False: the system refuses even one thread. */
static bool
submit(struct pool *self, struct call *call)
{
    struct helper *idle;

    mutex_lock(&self->mutex);
    idle = call->queue->idle;
    if (idle) {
        call->queue->idle = idle->next_idle;
        idle->is_idle = false;
    } else if (call->queue->helper_count < call->queue->helpers_max) {
        add_helper(self, call);
    }
    if (call->queue->helper_count > 0)
        DL_APPEND(call->queue->calls, call);
    mutex_unlock(&self->mutex);
    if (idle)
        condition_wake(idle->woken);
    return call->queue->helper_count > 0;
}

/* Take back a call, or wait for its return: the call uses the stack of its job. */
static void
withdraw(struct pool *self, struct call *call, void (*interrupt)(void *))
{
    mutex_lock(&self->mutex);
    if (call->state == RUNNING && interrupt)
        interrupt(call->arg);
    while (call->state == RUNNING)
        condition_wait(self->has_returned, &self->mutex, NO_DEADLINE);
    if (call->state == QUEUED)
        DL_DELETE(call->queue->calls, call);
    if (call->state == RETURNED)
        DL_DELETE(self->returned, call);
    mutex_unlock(&self->mutex);
}

/* Make the call, and wait for its return. False: the job was cancelled before the call began. */
static bool
await_call(struct pool *self, struct fiber *fiber, struct call *call, void (*interrupt)(void *))
{
    call->waiter = (struct waiter){ .pool = self, .fiber = fiber };
    if (fiber_is_cancelled(fiber))
        return false;
    if (!submit(self, call)) {
        call->run(call->arg);
        return true;
    }
    if (!pool_wait(&call->waiter, NO_DEADLINE))
        withdraw(self, call, interrupt);
    return call->state != QUEUED;
}

bool
pool_call(struct pool *self, struct fiber *fiber, void (*run)(void *), void (*interrupt)(void *),
    void *arg)
{
    struct call call = { .queue = &self->blocking,
        .thread_name = "helper",
        .run = run,
        .arg = arg };

    return await_call(self, fiber, &call, interrupt);
}

bool
pool_compute(struct pool *self, struct fiber *fiber, const char *name, void (*run)(void *),
    void *arg)
{
    struct call call = { .queue = &self->computing, .thread_name = name, .run = run, .arg = arg };
    struct waiter turn = { .pool = self, .fiber = fiber };

    DL_APPEND2(self->computing_jobs, &turn, ahead, behind);
    await_call(self, fiber, &call, NULL);
    while (self->computing_jobs != &turn && pool_wait(&turn, NO_DEADLINE))
        continue;
    pool_unlock(&self->computing_jobs, &turn);
    return !fiber_is_cancelled(fiber);
}

/* ---- a loop in several jobs ----------------------------------------------------------------- */

struct loop {
    struct waiter waiter;
    void (*one)(struct fiber *, size_t index, void *context);
    size_t next, count;
};

static enum outcome
run_loop_job(struct fiber *fiber, void *owner, void *context, struct report *unused)
{
    struct loop *loop = owner;

    (void) unused;
    while (loop->next < loop->count && !fiber_is_cancelled(fiber))
        loop->one(fiber, loop->next++, context);
    pool_wake(&loop->waiter);
    return DONE;
}

bool
pool_for_each(struct pool *self, struct fiber *fiber, size_t count, size_t width,
    void (*one)(struct fiber *, size_t index, void *context), void *context)
{
    struct loop loop = { .waiter = { .pool = self, .fiber = fiber }, .one = one, .count = count };
    struct fibers jobs = { .owner = &loop, .limit = width };

    while (loop.next < count && jobs.running_count < width && !fiber_is_cancelled(fiber))
        fiber_start(&jobs, run_loop_job, NULL, context);
    while (jobs.running && pool_wait(&loop.waiter, NO_DEADLINE))
        continue;
    fibers_cancel(&jobs);
    return !fiber_is_cancelled(fiber);
}

/* ---- the owner ------------------------------------------------------------------------------ */

int
pool_fd(const struct pool *self)
{
    return self->wakeup ? wakeup_fd(self->wakeup) : -1;
}

uint64_t
pool_due_ms(const struct pool *self)
{
    uint64_t due_ms = self->ready ? 0 : NO_DEADLINE;

    for (const struct waiter *waiter = self->watching; waiter; waiter = waiter->next)
        if (waiter->until_ms < due_ms)
            due_ms = waiter->until_ms;
    return due_ms;
}

static void
collect(struct pool *self)
{
    mutex_lock(&self->mutex);
    if (self->is_wakeup_set)
        wakeup_clear(self->wakeup);
    self->is_wakeup_set = false;
    for (struct call *call = self->returned; call; call = call->next) {
        call->state = COLLECTED;
        pool_wake(&call->waiter);
    }
    self->returned = NULL;
    mutex_unlock(&self->mutex);
}

bool
pool_turn(struct pool *self)
{
    const uint64_t now_ms = self->watching ? clock_ms() : 0;
    struct waiter *waiter, *next;

    collect(self);
    DL_FOREACH_SAFE(self->watching, waiter, next)
    {
        if (waiter->until_ms <= now_ms)
            pool_wake(waiter);
    }
    if (!self->ready)
        return false;
    while (self->ready) {
        waiter = self->ready;
        move(waiter, NULL);
        waiter->is_over = true;
        if (waiter->fiber)
            fiber_wake(waiter->fiber);
    }
    return true;
}

void
pool_serve(struct pool *self)
{
    const uint64_t due_ms = pool_due_ms(self), now_ms = clock_ms();
    const uint64_t left_ms = due_ms > now_ms ? due_ms - now_ms : 0;
    struct pollfd fds[DESCRIPTORS_MAX] = { { pool_fd(self), POLLIN, 0 } };
    struct waiter *first[DESCRIPTORS_MAX];
    nfds_t count = 1;

    for (struct waiter *waiter = self->watching; waiter; waiter = waiter->next) {
        nfds_t i = 0;

        while (waiter->fd && i < count && fds[i].fd != *waiter->fd)
            i++;
        if (i < count)
            continue;
        assert(count < DESCRIPTORS_MAX);
        first[count] = waiter;
        fds[count++] = (struct pollfd){ *waiter->fd, POLLIN, 0 };
    }
    poll(fds, count, left_ms < SLEEP_MAX_MS ? (int) left_ms : SLEEP_MAX_MS);
    for (nfds_t i = 1; i < count; i++)
        if (fds[i].revents)
            pool_wake(first[i]);
    pool_turn(self);
}

struct pool *
pool_new(void)
{
    struct pool *self = memory_new(sizeof *self);

    self->blocking.helpers_max = THREADS_MAX;
    self->computing.helpers_max = thread_core_count();
    mutex_init(&self->mutex);
    self->has_returned = condition_new();
    return self;
}

void
pool_free(struct pool **pool)
{
    struct pool *self = *pool;
    struct helper *helper, *next;

    if (!self)
        return;
    assert(!self->waiting && !self->watching && !self->ready);
    mutex_lock(&self->mutex);
    self->is_stopping = true;
    mutex_unlock(&self->mutex);
    for (helper = self->helpers; helper; helper = helper->next)
        condition_wake(helper->woken);
    LL_FOREACH_SAFE(self->helpers, helper, next)
    {
        thread_join(&helper->thread);
        condition_free(&helper->woken);
        free(helper);
    }
    condition_free(&self->has_returned);
    wakeup_free(&self->wakeup);
    free(self);
    *pool = NULL;
}
