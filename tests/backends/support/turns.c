#include "tests/backends/support/turns.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/thread.h"
#include "tests/check.h"

#include <semaphore.h>
#include <utlist.h>

struct thread {
    struct thread *next;
    pthread_t posix;
    sem_t turn;
    void (*run)(void *);
    void *arg;
    bool has_ended;
    /* The thread waits for the first of these events. */
    const bool *is_over;
    const struct condition *condition;
    uint64_t until_ms;
};

struct condition {
    char unused;
};

struct wakeup {
    char unused;
};

static struct thread first, *current = &first, *threads;

static void
switch_to(struct thread *next)
{
    struct thread *self = current;

    current = next;
    sem_post(&next->turn);
    while (sem_wait(&self->turn) != 0)
        continue;
}

static bool
is_due(const struct thread *thread)
{
    return !thread->has_ended &&
        (thread->until_ms <= clock_ms() || (thread->is_over && *thread->is_over));
}

void
turns_run(void)
{
    for (struct thread *thread = threads; thread;) {
        if (!is_due(thread)) {
            thread = thread->next;
            continue;
        }
        switch_to(thread);
        thread = threads;
    }
}

/* The clock stands still while the main thread waits. So the awaited event must come at once. */
static void
await(const bool *is_over, const struct condition *condition, uint64_t until_ms)
{
    struct thread *self = current;

    self->is_over = is_over;
    self->condition = condition;
    self->until_ms = until_ms;
    if (self == &first)
        turns_run();
    else
        switch_to(&first);
    check(is_due(self));
    self->condition = NULL;
}

void
turns_await(const bool *is_over)
{
    await(is_over, NULL, NO_DEADLINE);
}

/* ---- base/system/thread.h ------------------------------------------------------------------- */

static void *
thread_main(void *arg)
{
    struct thread *self = arg;

    while (sem_wait(&self->turn) != 0)
        continue;
    self->run(self->arg);
    self->has_ended = true;
    current = &first;
    sem_post(&first.turn);
    return NULL;
}

struct thread *
thread_start(void (*run)(void *), void *arg)
{
    struct thread *thread = memory_new(sizeof *thread);

    if (!threads)
        sem_init(&first.turn, 0, 0);
    thread->run = run;
    thread->arg = arg;
    sem_init(&thread->turn, 0, 0);
    LL_APPEND(threads, thread);
    check(pthread_create(&thread->posix, NULL, thread_main, thread) == 0);
    return thread;
}

void
thread_join(struct thread **thread)
{
    turns_await(&(*thread)->has_ended);
    pthread_join((*thread)->posix, NULL);
    LL_DELETE(threads, *thread);
    free(*thread);
    *thread = NULL;
}

/* Return a fixed number, so that a run is the same on every machine. */
unsigned
thread_core_count(void)
{
    return 2;
}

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
    mutex_unlock(mutex);
    await(NULL, condition, until_ms);
    mutex_lock(mutex);
}

void
condition_wake(struct condition *condition)
{
    if (first.condition == condition)
        first.until_ms = 0;
    for (struct thread *thread = threads; thread; thread = thread->next)
        if (thread->condition == condition)
            thread->until_ms = 0;
}

/* The tests call pool_turn() without poll(). */
struct wakeup *
wakeup_new(void)
{
    static struct wakeup wakeup;

    return &wakeup;
}

void
wakeup_free(struct wakeup **wakeup)
{
    *wakeup = NULL;
}

int
wakeup_fd(const struct wakeup *wakeup)
{
    (void) wakeup;
    return -1;
}

void
wakeup_set(struct wakeup *wakeup)
{
    (void) wakeup;
}

void
wakeup_clear(struct wakeup *wakeup)
{
    (void) wakeup;
}
