#ifndef TESTS_SIM_RUNTIME_CLOCK_H
#define TESTS_SIM_RUNTIME_CLOCK_H

/*
 * clock - simulated time. Time advances when an actor works, and when all actors are idle.
 *
 * An actor that waits for its disk does not delay other actors. Its clock runs ahead until its turn
 * ends (host.c).
 */

#include <stdint.h>

struct sim_clock {
    uint64_t now_ns;       /* monotonic */
    uint64_t ahead_ns;     /* the lead of the current actor */
    int64_t wall_minus_ns; /* adjustments by administrators */
    int64_t drift_ppm;     /* the wall clock's gain on the monotonic clock */
};

void sim_clock_new(uint64_t now_ns);
void sim_clock_use(void); /* base/clock.h then returns simulated time */
struct sim_clock *sim_clock(void);
uint64_t sim_now_ns(void);  /* for the current actor */
uint64_t sim_wall_ns(void); /* since the epoch */
uint64_t sim_date_ns(void); /* since the epoch, by a correct clock */

#endif
