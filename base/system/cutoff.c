#include "base/system/cutoff.h"

#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

static _Thread_local sigjmp_buf *volatile escape; /* NULL outside of a computation */
static bool has_handler;

static void
on_signal(int number)
{
    sigjmp_buf *const to = escape;

    (void) number;
    escape = NULL;
    if (to)
        siglongjmp(*to, 1);
}

static void
set_handler(void)
{
    const struct sigaction action = { .sa_handler = on_signal,
        .sa_flags = SA_NODEFER | SA_RESTART };

    has_handler = CAN_CUT_OFF && sigaction(SIGVTALRM, &action, NULL) == 0;
}

static bool
make_timer(timer_t *timer)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct sigevent event = { .sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM };
    sigset_t signals;

    pthread_once(&once, set_handler);
    event._sigev_un._tid = gettid();
    sigemptyset(&signals);
    sigaddset(&signals, SIGVTALRM);
    return has_handler && pthread_sigmask(SIG_UNBLOCK, &signals, NULL) == 0 &&
        timer_create(CLOCK_THREAD_CPUTIME_ID, &event, timer) == 0;
}

bool
cutoff_run(uint64_t limit_ns, void (*compute)(void *), void *arg)
{
    const struct itimerspec limit = { .it_value = { (time_t) (limit_ns / 1000000000),
                                          (long) (limit_ns % 1000000000) } };
    volatile bool is_finished = false;
    sigjmp_buf here;
    timer_t timer;

    if (!make_timer(&timer))
        return false;
    if (sigsetjmp(here, false) == 0) {
        escape = &here;
        if (timer_settime(timer, 0, &limit, NULL) == 0) {
            compute(arg);
            is_finished = true;
        }
        escape = NULL;
    }
    timer_delete(timer);
    return is_finished;
}
