#ifndef BASE_SYSTEM_THREAD_H
#define BASE_SYSTEM_THREAD_H

/*
 * thread - threads, and the ways to wait for another thread.
 *
 * The simulator replaces thread.c by coroutines, which switch only while they wait. So never wait
 * with a locked mutex, except in condition_wait(), which unlocks the mutex.
 */

#include <pthread.h>
#include <stdint.h>

#define NO_DEADLINE UINT64_MAX

/* Start a thread that receives no signals. NULL: the system refuses another thread. */
struct thread *thread_start(void (*run)(void *), void *arg);
void thread_join(struct thread **);
/* Return the number of cores that the process may use. */
unsigned thread_core_count(void);

/* A static mutex starts as { PTHREAD_MUTEX_INITIALIZER }. A mutex needs no cleanup. */
struct mutex {
    pthread_mutex_t posix;
};

static inline void
mutex_init(struct mutex *mutex)
{
    pthread_mutex_init(&mutex->posix, NULL);
}

static inline void
mutex_lock(struct mutex *mutex)
{
    pthread_mutex_lock(&mutex->posix);
}

static inline void
mutex_unlock(struct mutex *mutex)
{
    pthread_mutex_unlock(&mutex->posix);
}

struct condition *condition_new(void);
void condition_free(struct condition **);
/*
 * Unlock the mutex, wait for condition_wake() or for `until_ms` of clock_ms(), and lock the mutex
 * again. The wait may end earlier, so check the awaited state in a loop.
 */
void condition_wait(struct condition *, struct mutex *, uint64_t until_ms);
void condition_wake(struct condition *); /* wakes all waiting threads */

/*
 * A wakeup ends the wait of a thread in poll(). The descriptor is readable from wakeup_set() until
 * wakeup_clear(). wakeup_new() returns NULL and sets errno if no descriptor is available.
 */
struct wakeup *wakeup_new(void);
void wakeup_free(struct wakeup **);
int wakeup_fd(const struct wakeup *);
void wakeup_set(struct wakeup *);
void wakeup_clear(struct wakeup *);

#endif
