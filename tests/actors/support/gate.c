#include "tests/actors/support/gate.h"

#include "tests/check.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

enum { CALLS_MAX = 1024, TIMEOUT_MS = 60000 };

static struct gate_call calls[CALLS_MAX];
static _Atomic size_t count;
static size_t seen;

static struct pool *pool;

static enum outcome
open_local(struct backend **backend, const struct backend_args *args, struct report *report)
{
    if (args->pool)
        pool = args->pool;
    return backend_kind_find("local")->open(backend, args, report);
}

/* Wait until the test answers the call. `change` is NULL for a flush. */
static enum outcome
hold(struct fiber *fiber, const struct change *change, struct report *report)
{
    struct gate_call *call = &calls[count];

    check(count < CALLS_MAX);
    call->is_flush = !change;
    if (change) {
        call->kind = change->kind;
        call->seq = change->as_of;
        snprintf(call->path, sizeof call->path, "%s", change->path);
    }
    count++;
    do
        if (!pool_wait(&(struct waiter){ .pool = pool, .fiber = fiber }, 0))
            return RETRY;
    while (!call->is_answered && poll(NULL, 0, 1) == 0); /* the test's clock may stand still */
    return report_set(report, call->outcome, call->cause, "as the test wants");
}

static enum outcome
hold_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    backend_kind_find("local")->change(self, NULL, change, report);
    return hold(fiber, change, report);
}

static enum outcome
hold_finish(struct backend *self, struct upload *upload, struct report *report)
{
    backend_kind_find("local")->finish(self, upload, report);
    return hold(upload->place.fiber, &upload->change, report);
}

static enum outcome
hold_flush(struct backend *self, struct fiber *fiber, struct report *report)
{
    (void) self;
    return hold(fiber, NULL, report);
}

const struct backend_kind *
gate_kind(void)
{
    static struct backend_kind kind;

    memset(calls, 0, sizeof calls);
    count = seen = 0;
    kind = *backend_kind_find("local");
    kind.traits &= ~(unsigned) HAS_NO_NETWORK;
    kind.open = open_local;
    kind.change = hold_change;
    kind.finish = hold_finish;
    kind.flush = hold_flush;
    return &kind;
}

struct gate_call *
gate_next(unsigned timeout_ms)
{
    while (seen == count && timeout_ms-- > 0)
        poll(NULL, 0, 1);
    return seen < count ? &calls[seen++] : NULL;
}

struct gate_call *
gate_change(void)
{
    struct gate_call *call = gate_next(TIMEOUT_MS);

    check(call && !call->is_flush);
    return call;
}

struct gate_call *
gate_flush(void)
{
    struct gate_call *call = gate_next(TIMEOUT_MS);

    check(call && call->is_flush);
    return call;
}

void
gate_answer(struct gate_call *call, enum outcome outcome, enum cause cause)
{
    call->outcome = outcome;
    call->cause = cause;
    call->is_answered = true;
}

void
gate_refuse(struct gate_call *call, enum cause cause)
{
    gate_answer(call, REFUSED, cause);
}

void
gate_pass(struct gate_call *call)
{
    gate_answer(call, DONE, CAUSE_NONE);
}
