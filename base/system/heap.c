#include "base/system/heap.h"

#include "base/system/thread.h"

#include <errno.h>
#include <malloc.h>
#include <stdbool.h>
#include <sys/prctl.h>
#include <time.h>

enum {
    LOAD_CPU_MS = 50, /* so much work is worth a trim */
    QUIET_MS = 2000,  /* a load has ended after this long with less work than that */
    REST_CPU_MS = 4,  /* reports and heartbeats need less in that time */
    KEPT_BYTES = 4 << 20,
};

void
heap_share(void)
{
    mallopt(M_ARENA_MAX, 1);
}

void
heap_share_among(int threads)
{
    mallopt(M_ARENA_MAX, 1 + threads);
    mallopt(M_MMAP_THRESHOLD, KEPT_BYTES);
    mallopt(M_TRIM_THRESHOLD, KEPT_BYTES);
}

/* False: the system cannot sleep on that clock. */
static bool
sleep_on(clockid_t clock, long ms)
{
    const int error =
        clock_nanosleep(clock, 0, &(struct timespec){ ms / 1000, ms % 1000 * 1000000 }, NULL);

    return error == 0 || error == EINTR;
}

static int64_t
cpu_ms(void)
{
    struct timespec used = { 0, 0 };

    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
    return (int64_t) used.tv_sec * 1000 + used.tv_nsec / 1000000;
}

/* Wait until a load has ended. Return the CPU time of the quiet seconds. */
static int64_t
await_quiet(void)
{
    int64_t before_ms;

    do
        before_ms = cpu_ms();
    while (sleep_on(CLOCK_MONOTONIC, QUIET_MS) && cpu_ms() - before_ms >= LOAD_CPU_MS);
    return cpu_ms() - before_ms;
}

/* A load that waits for a slow disk or line looks quiet, but frees its buffers only at its end. */
static void
run(void *unused)
{
    bool is_at_rest = true;

    (void) unused;
    prctl(PR_SET_NAME, "heap");
    while (!is_at_rest || sleep_on(CLOCK_PROCESS_CPUTIME_ID, LOAD_CPU_MS)) {
        is_at_rest = await_quiet() < REST_CPU_MS;
        malloc_trim(0);
    }
}

void
heap_trim_after_loads(void)
{
    static struct thread *thread;

    if (!thread)
        thread = thread_start(run, NULL);
}
