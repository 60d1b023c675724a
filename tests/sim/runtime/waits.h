#ifndef TESTS_SIM_RUNTIME_WAITS_H
#define TESTS_SIM_RUNTIME_WAITS_H

/*
 * waits - the simulated base/system/thread.h, as the other replacements need it.
 */

#include "tests/sim/runtime/threads.h"

/* Wait until the time `*at_ns`, which other threads may change, but at most until `until_ns`. */
void sim_await(const uint64_t *at_ns, uint64_t until_ns);
/*
 * Return when the wakeup with this descriptor was set; UINT64_MAX: not set.  NULL: no such wakeup.
 */
const uint64_t *sim_wakeup_time(int fd);

#endif
