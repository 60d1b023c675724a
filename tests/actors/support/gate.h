#ifndef TESTS_ACTORS_SUPPORT_GATE_H
#define TESTS_ACTORS_SUPPORT_GATE_H

/*
 * gate - a directory as a slow primary. Each change and each flush ends when the test says so.
 */

#include "backends/backend.h"

struct gate_call {
    bool is_flush;
    enum change_kind kind;
    uint64_t seq;
    char path[64];
    enum outcome outcome;
    enum cause cause;
    _Atomic bool is_answered;
};

const struct backend_kind *gate_kind(void); /* also forgets all calls */

/* The next call, in the order of arrival. */
struct gate_call *gate_next(unsigned timeout_ms); /* or NULL */
struct gate_call *gate_change(void);
struct gate_call *gate_flush(void);

void gate_answer(struct gate_call *, enum outcome, enum cause);
void gate_pass(struct gate_call *);
void gate_refuse(struct gate_call *, enum cause);

#endif
