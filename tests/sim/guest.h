#ifndef TESTS_SIM_GUEST_H
#define TESTS_SIM_GUEST_H

/*
 * guest - OpenViking, which runs while the server is stopped.
 *
 * OpenViking writes one file, which no client changes. So the next start relies only on the
 * information that our files gave to OpenViking.
 */

#include "conf/conf.h"

void guest_run(const struct conf *);

#endif
