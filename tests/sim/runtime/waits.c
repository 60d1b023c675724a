/*
 * waits - replaces base/system/thread.c.  A thread is a coroutine (threads.h), and the seed chooses
 * the next one.  A coroutine yields only while it waits, so a mutex is always free.
 */
#include "tests/sim/runtime/waits.h"

#include "base/memory.h"
#include "base/system/parallel.h"
#include "base/system/thread.h"
#include "tests/sim/runtime/clock.h"

#include <stdlib.h>
#include <utlist.h>

enum { FD_FIRST = 1 << 28, MS_NS = 1000000 };

struct thread {
    struct sim_thread *coroutine;
    void (*run)(void *);
    void *arg;
    uint64_t ended_ns;
};

struct sleeper {
    struct sleeper *next;
    uint64_t woken_ns;
};

struct condition {
    struct sleeper *waiters;
};

/* Never freed: the last sim_wait of an actor may still refer to a wakeup. */
struct wakeup {
    struct wakeup *next;
    int fd;
    uint64_t set_ns;
};

static struct wakeup *wakeups; /* newest first */

/*
 * Record the time of an event.  The clock of the running actor may be ahead, so an event has a
 * time.
 */
static void
happen(uint64_t *at_ns)
{
    if (sim_now_ns() < *at_ns)
        *at_ns = sim_now_ns();
}

void
sim_await(const uint64_t *at_ns, uint64_t until_ns)
{
    sim_wait(&(struct sim_wait){ .times = { at_ns }, .time_count = 1, .until_ns = until_ns });
}

/* ---- threads -------------------------------------------------------------------------------- */

static void
thread_main(void *arg)
{
    struct thread *thread = arg;

    thread->run(thread->arg);
    happen(&thread->ended_ns);
}

struct thread *
thread_start(void (*run)(void *), void *arg)
{
    struct thread *thread = memory_new(sizeof *thread);

    *thread = (struct thread){ .run = run, .arg = arg, .ended_ns = UINT64_MAX };
    thread->coroutine = sim_thread_small(thread_main, thread);
    return thread;
}

void
thread_join(struct thread **thread)
{
    if (!*thread)
        return;
    sim_await(&(*thread)->ended_ns, UINT64_MAX);
    sim_thread_free((*thread)->coroutine);
    free(*thread);
    *thread = NULL;
}

/* This replaces base/system/parallel.c, because an actor's ordinary turn cannot wait for threads. */
void
parallel_for_each(size_t count, void (*one)(void *context, size_t index), void *context)
{
    for (size_t index = 0; index < count; index++)
        one(context, index);
}

/* Return a fixed number, so that a run is the same on every machine. */
unsigned
thread_core_count(void)
{
    return 2;
}

/* ---- conditions ----------------------------------------------------------------------------- */

struct condition *
condition_new(void)
{
    return memory_new(sizeof(struct condition));
}

void
condition_free(struct condition **condition)
{
    free(*condition);
    *condition = NULL;
}

void
condition_wait(struct condition *condition, struct mutex *mutex, uint64_t until_ms)
{
    struct sleeper *waiter = memory_new(sizeof *waiter);

    waiter->woken_ns = UINT64_MAX;
    LL_PREPEND(condition->waiters, waiter);
    mutex_unlock(mutex);
    sim_await(&waiter->woken_ns, until_ms == NO_DEADLINE ? UINT64_MAX : until_ms * MS_NS);
    mutex_lock(mutex);
    LL_DELETE(condition->waiters, waiter);
    free(waiter);
}

void
condition_wake(struct condition *condition)
{
    for (struct sleeper *waiter = condition->waiters; waiter; waiter = waiter->next)
        happen(&waiter->woken_ns);
}

/* ---- wakeups -------------------------------------------------------------------------------- */

const uint64_t *
sim_wakeup_time(int fd)
{
    struct wakeup *wakeup = NULL;

    if (fd >= FD_FIRST)
        LL_SEARCH_SCALAR(wakeups, wakeup, fd, fd);
    return wakeup ? &wakeup->set_ns : NULL;
}

struct wakeup *
wakeup_new(void)
{
    struct wakeup *wakeup = memory_new(sizeof *wakeup);

    wakeup->fd = wakeups ? wakeups->fd + 1 : FD_FIRST;
    wakeup->set_ns = UINT64_MAX;
    LL_PREPEND(wakeups, wakeup);
    return wakeup;
}

void
wakeup_free(struct wakeup **wakeup)
{
    if (*wakeup)
        wakeup_clear(*wakeup);
    *wakeup = NULL;
}

int
wakeup_fd(const struct wakeup *wakeup)
{
    return wakeup->fd;
}

void
wakeup_set(struct wakeup *wakeup)
{
    happen(&wakeup->set_ns);
}

void
wakeup_clear(struct wakeup *wakeup)
{
    wakeup->set_ns = UINT64_MAX;
}
