#ifndef BASE_CLOCK_H
#define BASE_CLOCK_H

/*
 * clock - the only source of time.
 *
 * Waits, backoff and lag use the monotonic clock, which no administrator can set. Wall time is for
 * people and for file times, never for order. The simulator replaces `clock_source`.
 */

#include <stdint.h>
#include <time.h>

struct clock_source {
    uint64_t (*monotonic_ns)(void);
    uint64_t (*wall_ns)(void);
};

extern const struct clock_source *clock_source;

uint64_t clock_ns(void);        /* monotonic */
uint64_t clock_ms(void);        /* monotonic */
uint64_t clock_boot_ms(void);   /* monotonic, and includes the time while the machine sleeps */
uint64_t clock_wall_ns(void);   /* since 1970 */
uint64_t clock_thread_ns(void); /* processor time of the calling thread */

/* The same for another thread, which has passed on its clock_of_thread(). */
uint64_t clock_of_thread(void);
uint64_t clock_other_thread_ns(uint64_t clock);

/* Like localtime_r(), but in the time zone that the machine has now, not in that of our start. */
struct tm *clock_local(time_t seconds, struct tm *parts);

#endif
