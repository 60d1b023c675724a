#ifndef TESTS_SIM_CHECKS_TRACE_H
#define TESTS_SIM_CHECKS_TRACE_H

/*
 * trace - what happened, in a form that a person can follow.
 *
 *     12.034567  journal   ─▶ backup/0   OFFER seq=12 path=/default/resources/t0/f1 size=17
 */

#include "transport/message.h"

extern bool sim_traces;

void sim_trace(const char *format, ...) __attribute__((format(printf, 1, 2)));
void sim_trace_message(const char *from, const char *to, struct envelope *);

/* A hash of a world's messages and their times. Identical runs have the same hash. */
void sim_sum_new(void);
void sim_sum_add(struct view bytes);
uint64_t sim_sum(void);

#endif
