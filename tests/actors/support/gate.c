#include "tests/actors/support/gate.h"

#include "tests/check.h"

#include <stdio.h>
#include <string.h>

enum { CALLS_MAX = 1024, PATIENCE_MS = 60000 };

static struct gate_call calls[CALLS_MAX];
static _Atomic size_t count;
static size_t seen;

static struct held_call {
    struct flush *flush;
    struct change *change;
    void (*ended)(struct change *, enum outcome, const struct report *);
} held[CALLS_MAX];

static void
on_changed(struct change *change, enum outcome outcome, const struct report *report)
{
    (void) change, (void) outcome, (void) report;
}

static void
hold_change(struct backend *backend, struct change *change)
{
    check(count < CALLS_MAX);
    calls[count].kind = change->kind;
    calls[count].seq = change->as_of;
    snprintf(calls[count].path, sizeof calls->path, "%s", change->path);
    held[count++] = (struct held_call){ NULL, change, change->ended };
    change->ended = on_changed;
    backend_kind_find("local")->begin(backend, change);
}

static void
hold_flush(struct backend *backend, struct flush *flush)
{
    (void) backend;
    check(count < CALLS_MAX);
    calls[count].is_flush = true;
    held[count++] = (struct held_call){ .flush = flush };
}

static int
watch(struct backend *backend, struct pollfd *fds, int limit, int *timeout_ms)
{
    (void) backend, (void) fds, (void) limit;
    *timeout_ms = 1;
    return 0;
}

static void
turn(struct backend *backend)
{
    (void) backend;
    for (size_t i = 0; i < count; i++) {
        const struct held_call call = held[i];
        struct report report = { CAUSE_NONE, "as the test wants" };

        if (!calls[i].is_answered)
            continue;
        report.cause = calls[i].cause;
        held[i] = (struct held_call){ .flush = NULL };
        if (call.flush)
            call.flush->ended(call.flush, report.cause == CAUSE_NONE ? DONE : REFUSED, &report);
        if (call.change)
            call.ended(call.change, report.cause == CAUSE_NONE ? DONE : REFUSED, &report);
    }
}

const struct backend_kind *
gate_kind(void)
{
    static struct backend_kind kind;

    memset(calls, 0, sizeof calls);
    count = seen = 0;
    kind = *backend_kind_find("local");
    kind.traits &= ~(unsigned) ENDS_AT_ONCE;
    kind.begin = hold_change;
    kind.flush = hold_flush;
    kind.watch = watch;
    kind.turn = turn;
    return &kind;
}

struct gate_call *
gate_next(unsigned patience_ms)
{
    while (seen == count && patience_ms-- > 0)
        poll(NULL, 0, 1);
    return seen < count ? &calls[seen++] : NULL;
}

struct gate_call *
gate_change(void)
{
    struct gate_call *call = gate_next(PATIENCE_MS);

    check(call && !call->is_flush);
    return call;
}

struct gate_call *
gate_flush(void)
{
    struct gate_call *call = gate_next(PATIENCE_MS);

    check(call && call->is_flush);
    return call;
}

void
gate_refuse(struct gate_call *call, enum cause cause)
{
    call->cause = cause;
    call->is_answered = true;
}

void
gate_pass(struct gate_call *call)
{
    gate_refuse(call, CAUSE_NONE);
}
