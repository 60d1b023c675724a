#ifndef TESTS_SIM_TRIAL_H
#define TESTS_SIM_TRIAL_H

/*
 * trial - runs one world from the start to the final check, and finds the shortest script with the
 * same failure.
 */

#include "tests/sim/plan/script.h"

#include <stdbool.h>
#include <stdint.h>

struct trial {
    uint64_t seed;
    uint64_t order; /* selects another order of events for the script; 0: the seed's order */
    const struct scenario *scenario;
    const char *scene;             /* a file that replaces the scenario; or NULL */
    bool is_left_out[ACTIONS_MAX]; /* of the script */
};

/*
 * Run a world.  Return true if every promise was kept.  Otherwise, the world names the broken
 * promise.
 */
bool trial_run(const struct trial *);

/*
 * Leave out the actions that the last run's failure does not need.  The world then has the final
 * state of the shrunk run.
 */
void trial_shrink(struct trial *);

#endif
