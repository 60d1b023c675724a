#include "base/clock.h"

#include <pthread.h>

static uint64_t
read_clock(clockid_t id)
{
    struct timespec now = { 0 };

    clock_gettime(id, &now);
    return (uint64_t) now.tv_sec * 1000000000 + (uint64_t) now.tv_nsec;
}

static uint64_t
real_monotonic_ns(void)
{
    return read_clock(CLOCK_MONOTONIC);
}

static uint64_t
real_wall_ns(void)
{
    return read_clock(CLOCK_REALTIME);
}

static const struct clock_source real_clock = { real_monotonic_ns, real_wall_ns };

const struct clock_source *clock_source = &real_clock;

uint64_t
clock_ns(void)
{
    return clock_source->monotonic_ns();
}

uint64_t
clock_ms(void)
{
    return clock_ns() / 1000000;
}

uint64_t
clock_boot_ms(void)
{
    return clock_source == &real_clock ? read_clock(CLOCK_BOOTTIME) / 1000000 : clock_ms();
}

uint64_t
clock_wall_ns(void)
{
    return clock_source->wall_ns();
}

uint64_t
clock_thread_ns(void)
{
    return clock_source == &real_clock ? read_clock(CLOCK_THREAD_CPUTIME_ID) : clock_ns();
}

uint64_t
clock_of_thread(void)
{
    clockid_t clock;

    pthread_getcpuclockid(pthread_self(), &clock);
    return (uint32_t) clock;
}

uint64_t
clock_other_thread_ns(uint64_t clock)
{
    return read_clock((clockid_t) clock);
}

struct tm *
clock_local(time_t seconds, struct tm *parts)
{
    tzset(); /* one stat(), unless /etc/localtime has changed */
    return localtime_r(&seconds, parts);
}
