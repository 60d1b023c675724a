#ifndef TESTS_ACTORS_SUPPORT_STILL_CLOCK_H
#define TESTS_ACTORS_SUPPORT_STILL_CLOCK_H

/* still_clock - both clocks stop, and advance only on request. */

#include <stdint.h>

void still_clock_begin(void);
void still_clock_pass_ms(uint64_t);

#endif
