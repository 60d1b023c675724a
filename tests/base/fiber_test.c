/* Jobs that wait in fibers. */

#include "base/system/fiber.h"

#include "tests/check.h"

#include <pthread.h>

enum { JOBS = 1000 };

static struct task {
    struct fiber *fiber;
    bool has_begun, may_end, has_returned, has_ended;
} errands[JOBS];

static enum outcome
wait_once(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct task *task = arg;
    bool is_over;

    check(owner == errands && (task == errands || task[-1].has_begun));
    task->fiber = fiber;
    task->has_begun = true;
    is_over = !fiber || fiber_wait(fiber, &task->may_end);
    task->has_returned = true;
    return report_set(report, is_over ? REFUSED : RETRY, CAUSE_IO, "job %td", task - errands);
}

static void
on_ended(void *owner, void *arg, enum outcome outcome, const struct report *report)
{
    struct task *task = arg;

    check(owner == errands && outcome == REFUSED && atoi(report->text + 4) == task - errands);
    task->has_ended = true;
}

static void
start(struct fibers *fibers, size_t limit, size_t count)
{
    memset(errands, 0, sizeof errands);
    *fibers = (struct fibers){ .owner = errands, .limit = limit };
    for (size_t i = 0; i < count; i++)
        fiber_start(fibers, wait_once, on_ended, &errands[i]);
}

static void *
release(void *arg)
{
    struct task *task = arg;

    task->may_end = true;
    fiber_wake(task->fiber);
    return NULL;
}

static void
jobs_wait_side_by_side(void)
{
    struct fibers fibers;

    start(&fibers, 2, 2);
    fiber_wake(errands[1].fiber); /* too early */
    check(errands[1].has_begun && !errands[1].has_returned);
    release(&errands[1]);
    check(errands[1].has_ended && !errands[0].has_returned);
    release(&errands[0]);
    check(errands[0].has_ended);
    fibers_cancel(&fibers);
}

static void
jobs_above_the_limit_begin_in_order(void)
{
    struct fibers fibers;

    start(&fibers, 1, JOBS);
    check(!errands[1].has_begun);
    for (size_t i = 1; i < JOBS; i++)
        errands[i].may_end = true;
    release(&errands[0]);
    for (size_t i = 0; i < JOBS; i++)
        check(errands[i].has_ended);
    fibers_cancel(&fibers);
}

static void
without_a_limit_a_job_runs_at_once(void)
{
    struct fibers fibers;

    start(&fibers, 0, 1);
    check(errands[0].has_ended && !errands[0].fiber);
}

static void
cancelled_jobs_return_and_are_not_reported(void)
{
    struct fibers fibers;

    start(&fibers, 50, JOBS);
    fibers_cancel(&fibers);
    for (size_t i = 0; i < JOBS; i++)
        check(errands[i].has_returned && !errands[i].has_ended);
    fiber_start(&fibers, wait_once, on_ended, &errands[0]);
    release(&errands[0]);
    check(errands[0].has_ended);
    fibers_cancel(&fibers);
}

static void
a_job_continues_in_another_thread(void)
{
    struct fibers fibers;
    pthread_t thread;

    start(&fibers, 1, 2);
    check(pthread_create(&thread, NULL, release, &errands[0]) == 0);
    pthread_join(thread, NULL);
    release(&errands[1]);
    check(errands[0].has_ended && errands[1].has_ended);
    fibers_cancel(&fibers);
}

static void
a_job_that_is_woken_later_continues_once_in_the_next_resume(void)
{
    struct fibers fibers;

    start(&fibers, 3, 3);
    for (size_t i = 0; i < 6; i++) {
        errands[i % 3].may_end = true;
        fiber_wake_later(errands[i % 3].fiber);
    }
    check(!errands[0].has_returned);
    fiber_wake(errands[1].fiber); /* ends before its turn */
    check(errands[1].has_ended && !errands[2].has_returned);
    check(!fibers_resume(&fibers) && errands[0].has_ended && errands[2].has_ended);
    fibers_cancel(&fibers);
}

static void
a_cancelled_job_is_not_woken_later(void)
{
    struct fibers fibers;

    start(&fibers, 1, 1);
    fiber_wake_later(errands[0].fiber);
    fibers_cancel(&fibers);
    check(!fibers_resume(&fibers) && errands[0].has_returned && !errands[0].has_ended);
}

static const struct test tests[] = {
    { "a job that is woken later continues once, in the next resume",
        a_job_that_is_woken_later_continues_once_in_the_next_resume },
    { "a cancelled job is not woken later", a_cancelled_job_is_not_woken_later },
    { "jobs wait side by side", jobs_wait_side_by_side },
    { "jobs above the limit begin in order", jobs_above_the_limit_begin_in_order },
    { "without a limit, a job runs at once", without_a_limit_a_job_runs_at_once },
    { "cancelled jobs return, and are not reported", cancelled_jobs_return_and_are_not_reported },
    { "a job continues in another thread", a_job_continues_in_another_thread },
};

TEST_MAIN(tests)
