#ifndef BASE_SYSTEM_POOL_H
#define BASE_SYSTEM_POOL_H

/*
 * pool - helper threads and timers for the jobs (fiber.h) of one thread. A job hands a blocking
 * call or a long computation to the pool, and its thread runs other jobs meanwhile.
 *
 *     job ──pool_call──▶ a helper thread makes one blocking call ──pool_turn──▶ the job continues
 *     job ──pool_compute──▶ a thread for each core computes ─────pool_turn──▶ the job continues
 *     job ──pool_wait──▶ pool_wake, or the deadline ───────────────pool_turn──▶ the job continues
 *
 * Only the owner's thread uses a pool, and all jobs run in that thread. So jobs need no mutex.
 *
 * A caller without a fiber may wait, too. Then the whole thread waits, and continues the other jobs
 * meanwhile. So a job must always pass its fiber.
 */

#include "base/system/fiber.h"
#include "base/system/thread.h"

struct pool *pool_new(void);    /* threads start when needed */
void pool_free(struct pool **); /* after the end of all jobs */

/* ---- for the owner ---- */

/*
 * Call pool_turn() when pool_fd() is readable, or when clock_ms() reaches pool_due_ms(). The
 * descriptor may be -1, and the time NO_DEADLINE.
 */
int pool_fd(const struct pool *);
uint64_t pool_due_ms(const struct pool *);
bool pool_turn(struct pool *); /* true: a job has continued */
/* For an owner without other work: sleep until a turn is due, and take the turn. */
void pool_serve(struct pool *);

/* ---- for jobs ---- */

/*
 * Call run(arg) in a helper thread. If the job is cancelled meanwhile, call interrupt(arg), unless
 * NULL, and still wait for the return of `run`. False: the job was cancelled before `run` began.
 */
bool pool_call(struct pool *, struct fiber *, void (*run)(void *), void (*interrupt)(void *),
    void *arg);

/*
 * Like pool_call(), for work that keeps a core busy. Such calls have threads of their own, at most
 * one for each core; a new thread gets the static `name`. The jobs continue in the order of their
 * calls. False: the job is cancelled, and `run` has returned or never begins.
 */
bool pool_compute(struct pool *, struct fiber *, const char *name, void (*run)(void *), void *arg);

/* Start with the first fields, and zeros. */
struct waiter {
    struct pool *pool;
    struct fiber *fiber;
    const int *fd; /* input here ends the wait of one waiter, but only in pool_serve(); or NULL */

    struct waiter **list, *prev, *next;
    struct waiter *ahead, *behind; /* at a lock */
    uint64_t until_ms;
    bool is_over;
};

/* Wait for pool_wake() or the time; check the state in a loop. False: the job is cancelled. */
bool pool_wait(struct waiter *, uint64_t until_ms);
void pool_wake(struct waiter *); /* no effect unless the waiter waits */

/* A lock between jobs, first come, first served. Unlock also after false: the job is cancelled. */
bool pool_lock(struct waiter **lock, struct waiter *);
void pool_unlock(struct waiter **lock, struct waiter *);

/* Call `one` for each index below `count`, in up to `width` new jobs. False: cancelled. */
bool pool_for_each(struct pool *, struct fiber *, size_t count, size_t width,
    void (*one)(struct fiber *, size_t index, void *context), void *context);

#endif
