#ifndef TESTS_SIM_BUCKET_DRIVEN_H
#define TESTS_SIM_BUCKET_DRIVEN_H

/*
 * driven - an asynchronous backend, and the actor that drives its requests.
 */

#include "backends/backend.h"
#include "tests/sim/runtime/threads.h"

struct sim_driven {
    const struct backend_kind *kind; /* NULL: no backend */
    struct backend *const *backend;
    struct sim_wait wait;
    bool is_watched;
};

/* When the backend has work, according to its last answer. */
uint64_t sim_driven_due_ns(const struct sim_driven *);
void sim_driven_watch(struct sim_driven *);
bool sim_driven_turn(struct sim_driven *); /* false: no work */

#endif
