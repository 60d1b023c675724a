#ifndef BASE_SYSTEM_FIBER_H
#define BASE_SYSTEM_FIBER_H

/*
 * fiber - coroutines, so that one thread can run many jobs that wait for disks or networks, and do
 * other work meanwhile.
 *
 * A job is an ordinary function, from the first lookup to the result. Its fiber has a stack of its
 * own, but no thread:
 *
 *     fiber_start ──▶ job ... fiber_wait        fiber_wake ──▶ job ... return ──▶ ended()
 *                                 └─▶ returns to the caller
 *
 * The job runs only inside fiber_start(), fiber_wake() and fibers_cancel(), so the job needs no
 * lock for the state of its owner. That state may change during a wait. Keep no mutex and no errno
 * across a wait. pool.h has timers and helper threads for jobs.
 */

#include "base/outcome.h"

#include <stdbool.h>
#include <stddef.h>

struct fiber;

/* The jobs of one owner. Start with the first two fields, and zeros. */
struct fibers {
    void *owner;
    /* Jobs at once; more wait in order. 0: the jobs never wait, and run at once without a fiber. */
    size_t limit;

    struct fiber *running, *queued, *spare, *paused, *woken;
    size_t running_count, spare_count;
    bool is_starting, is_cancelled;
};

typedef enum outcome fiber_job(struct fiber *, void *owner, void *arg, struct report *);
typedef void fiber_ended(void *owner, void *arg, enum outcome, const struct report *);

/* Start a job, which runs exactly once. `ended` follows on the caller's stack, and may be NULL. */
void fiber_start(struct fibers *, fiber_job *, fiber_ended *, void *arg);

/* Wait until *is_over is true at a fiber_wake(). False: the job is cancelled, and must return. */
bool fiber_wait(struct fiber *, const bool *is_over);
void fiber_wake(struct fiber *); /* no effect unless the fiber waits */
/*
 * Like fiber_wake(), but the job continues only in the next fibers_resume(). Use this where the job
 * must not run in the middle of the caller.
 */
void fiber_wake_later(struct fiber *);
bool fiber_is_cancelled(const struct fiber *);
/* Let the thread do other work in a long job, until fibers_resume(). No effect for NULL. */
void fiber_pause(struct fiber *);
/* Continue the woken jobs, and the job that has paused first. True: call again soon. */
bool fibers_resume(struct fibers *);

/*
 * Run all jobs to their end without a wait and without `ended`, and free the stacks. New jobs may
 * follow. No job of these fibers may call this function.
 */
void fibers_cancel(struct fibers *);

#endif
