/*
 * delays - a library for LD_PRELOAD that suspends knarr's threads at random moments.
 *
 * A story has a race if the story waits for one event, and then expects another event. The gap
 * between the events is often a sync, or a message to another thread. This library widens both
 * gaps. Delays get rarer as a process makes more calls, so large stories still end in time.
 */

#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define STANDS_IN __attribute__((visibility("default")))
#define NEXT(function) (__extension__(__typeof__(&function)) dlsym(RTLD_NEXT, #function))

enum { CALLS_PER_STEP = 10 }; /* after so many calls, the mean distance of delays grows by 1 */

struct schedule {
    uint64_t first_distance; /* at first, one of so many calls is delayed */
    uint64_t max_ms;         /* well below the durations that knarr promises */
    uint64_t calls;          /* atomic */
};

static struct schedule syncs = { .first_distance = 5, .max_ms = 300 };
static struct schedule polls = { .first_distance = 40, .max_ms = 150 };

/* Return true in knarr's programs. Other programs of a story inherit LD_PRELOAD, too. */
static bool
is_knarr(void)
{
    return strncmp(program_invocation_short_name, "knarr", strlen("knarr")) == 0;
}

/* Return a random number from the clock. No seed could repeat the order of threads anyway. */
static uint64_t
random_below(uint64_t limit)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return ((uint64_t) now.tv_nsec * 0x9e3779b97f4a7c15 >> 32) % limit;
}

/* Perhaps sleep, and return the result of the call. errno stays. */
static int
delayed(struct schedule *schedule, int result)
{
    const uint64_t calls = __atomic_fetch_add(&schedule->calls, 1, __ATOMIC_RELAXED);
    const int error = errno;

    if (is_knarr() && random_below(schedule->first_distance + calls / CALLS_PER_STEP) == 0)
        usleep((useconds_t) random_below(schedule->max_ms * 1000));
    errno = error;
    return result;
}

STANDS_IN int
fsync(int fd)
{
    return delayed(&syncs, NEXT(fsync)(fd));
}

STANDS_IN int
fdatasync(int fd)
{
    return delayed(&syncs, NEXT(fdatasync)(fd));
}

STANDS_IN int
syncfs(int fd)
{
    return delayed(&syncs, NEXT(syncfs)(fd));
}

/* Delay a thread that wakes up. libzmq also polls without a timeout, several times a message. */
STANDS_IN int
poll(struct pollfd *descriptors, nfds_t count, int timeout_ms)
{
    const int result = NEXT(poll)(descriptors, count, timeout_ms);

    return timeout_ms == 0 ? result : delayed(&polls, result);
}
