/* Helper threads and timers for jobs. */
#include "base/system/pool.h"

#include "base/clock.h"
#include "tests/check.h"

#include <glob.h>
#include <semaphore.h>

enum { JOBS = 8 };

static struct pool *pool;
static struct fibers jobs = { .limit = JOBS };
static sem_t has_begun, may_return[JOBS];
static _Atomic unsigned returned;

static void
block(void *semaphore)
{
    sem_post(&has_begun);
    sem_wait(semaphore);
    returned++;
}

static void
release(void *semaphore)
{
    sem_post(semaphore);
}

static enum outcome
call_job(struct fiber *fiber, void *owner, void *semaphore, struct report *report)
{
    (void) owner, (void) report;
    check(pool_call(pool, fiber, block, release, semaphore));
    return DONE;
}

static void
begin_calls(void)
{
    pool = pool_new();
    returned = 0;
    sem_init(&has_begun, 0, 0);
    for (unsigned i = 0; i < JOBS; i++) {
        sem_init(&may_return[i], 0, 0);
        fiber_start(&jobs, call_job, NULL, &may_return[i]);
        sem_wait(&has_begun);
    }
}

static void
calls_run_side_by_side(void)
{
    begin_calls();
    for (unsigned i = JOBS; i-- > 0;) {
        release(&may_return[i]);
        pool_serve(pool);
        check(jobs.running_count == i);
    }
    fibers_cancel(&jobs);
    pool_free(&pool);
}

static void
a_cancel_interrupts_calls_and_waits_for_them(void)
{
    begin_calls();
    fibers_cancel(&jobs);
    check(returned == JOBS && !pool_turn(pool));
    pool_free(&pool);
}

static size_t
count_threads(void)
{
    glob_t found;
    size_t count;

    check(glob("/proc/self/task/*", 0, NULL, &found) == 0);
    count = found.gl_pathc;
    globfree(&found);
    return count;
}

static void
later_calls_need_no_new_threads(void)
{
    size_t threads;

    begin_calls();
    threads = count_threads();
    fibers_cancel(&jobs);
    for (unsigned i = 0; i < 100; i++)
        check(pool_call(pool, NULL, release, NULL, &has_begun));
    check(count_threads() <= threads);
    pool_free(&pool);
}

static void
sleep_with_lock(struct fiber *fiber, size_t index, void *lock)
{
    struct waiter waiter = { .pool = pool, .fiber = fiber };

    check(pool_lock(lock, &waiter) && returned == index);
    check(pool_wait(&waiter, clock_ms() + 1));
    returned++;
    pool_unlock(lock, &waiter);
}

static void
a_thread_that_waits_continues_the_jobs(void)
{
    struct waiter *lock = NULL;

    pool = pool_new();
    returned = 0;
    check(pool_for_each(pool, NULL, JOBS, JOBS / 2, sleep_with_lock, &lock));
    check(returned == JOBS && !lock);
    pool_free(&pool);
}

static unsigned continued;

static enum outcome
compute_job(struct fiber *fiber, void *owner, void *semaphore, struct report *report)
{
    (void) owner, (void) report;
    check(pool_compute(pool, fiber, "test", block, semaphore));
    check(semaphore == &may_return[continued++]);
    return DONE;
}

static void
computing_jobs_share_the_cores_and_continue_in_order(void)
{
    size_t threads;

    pool = pool_new();
    returned = 0;
    sem_init(&has_begun, 0, 0);
    check(pool_call(pool, NULL, release, NULL, &has_begun)); /* a sanitizer starts its thread now */
    threads = count_threads();
    for (unsigned i = 0; i < JOBS; i++) {
        sem_init(&may_return[i], 0, 0);
        fiber_start(&jobs, compute_job, NULL, &may_return[i]);
    }
    check(count_threads() <= threads + thread_core_count());
    for (unsigned i = 1; i < JOBS; i++) /* busy cores delay no blocking call */
        check(pool_call(pool, NULL, release, NULL, &may_return[i]));
    while (thread_core_count() > 1 && returned < JOBS - 1)
        pool_serve(pool);
    check(continued == 0);
    release(&may_return[0]);
    while (continued < JOBS)
        pool_serve(pool);
    fibers_cancel(&jobs);
    pool_free(&pool);
}

static const struct test tests[] = {
    { "calls run side by side", calls_run_side_by_side },
    { "later calls need no new threads", later_calls_need_no_new_threads },
    { "a cancel interrupts calls and waits for them",
        a_cancel_interrupts_calls_and_waits_for_them },
    { "a thread that waits continues the jobs", a_thread_that_waits_continues_the_jobs },
    { "computing jobs share the cores and continue in order",
        computing_jobs_share_the_cores_and_continue_in_order },
};

TEST_MAIN(tests)
