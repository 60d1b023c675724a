#include "base/system/thread.h"

#include "base/clock.h"
#include "base/memory.h"

#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

struct thread {
    pthread_t posix;
    void (*run)(void *);
    void *arg;
};

struct condition {
    pthread_cond_t posix;
};

struct wakeup {
    int fd;
};

/* ---- threads -------------------------------------------------------------------------------- */

static void *
thread_main(void *arg)
{
    const struct thread *thread = arg;

    thread->run(thread->arg);
    return NULL;
}

struct thread *
thread_start(void (*run)(void *), void *arg)
{
    struct thread *thread = memory_new(sizeof *thread);
    sigset_t all, before;
    int error;

    thread->run = run;
    thread->arg = arg;
    sigfillset(&all);
    sigdelset(&all, SIGSEGV); /* sanitizers report these two from a handler */
    sigdelset(&all, SIGBUS);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&thread->posix, NULL, thread_main, thread);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error == 0)
        return thread;
    free(thread);
    return NULL;
}

void
thread_join(struct thread **thread)
{
    if (*thread)
        pthread_join((*thread)->posix, NULL);
    free(*thread);
    *thread = NULL;
}

unsigned
thread_core_count(void)
{
    cpu_set_t cores;

    return sched_getaffinity(0, sizeof cores, &cores) == 0 ? (unsigned) CPU_COUNT(&cores) : 1;
}

/* ---- conditions ----------------------------------------------------------------------------- */

struct condition *
condition_new(void)
{
    struct condition *condition = memory_new(sizeof *condition);

    pthread_cond_init(&condition->posix, NULL);
    return condition;
}

void
condition_free(struct condition **condition)
{
    if (*condition)
        pthread_cond_destroy(&(*condition)->posix);
    free(*condition);
    *condition = NULL;
}

void
condition_wait(struct condition *condition, struct mutex *mutex, uint64_t until_ms)
{
    const uint64_t now_ms = clock_ms(), left_ms = until_ms > now_ms ? until_ms - now_ms : 0;
    struct timespec until;

    if (until_ms == NO_DEADLINE) {
        pthread_cond_wait(&condition->posix, &mutex->posix);
        return;
    }
    clock_gettime(CLOCK_MONOTONIC, &until); /* a test may have replaced clock_ms() */
    until.tv_nsec += (long) (left_ms % 1000) * 1000000;
    until.tv_sec += (time_t) (left_ms / 1000) + until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    pthread_cond_clockwait(&condition->posix, &mutex->posix, CLOCK_MONOTONIC, &until);
}

void
condition_wake(struct condition *condition)
{
    pthread_cond_broadcast(&condition->posix);
}

/* ---- wakeups -------------------------------------------------------------------------------- */

struct wakeup *
wakeup_new(void)
{
    const struct wakeup wakeup = { eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK) };

    return wakeup.fd >= 0 ? memory_copy(&wakeup, sizeof wakeup) : NULL;
}

void
wakeup_free(struct wakeup **wakeup)
{
    if (*wakeup)
        close((*wakeup)->fd);
    free(*wakeup);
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
    eventfd_write(wakeup->fd, 1);
}

void
wakeup_clear(struct wakeup *wakeup)
{
    eventfd_t count;

    eventfd_read(wakeup->fd, &count);
}
