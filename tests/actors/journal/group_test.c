/*
 * group_test - the disk has no space for a new journal segment. Writes are refused, and succeed
 * again later.
 */

#include "base/fault/fault.h"
#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>

enum { TRIES_MS = 2500 /* the journal retries each second */, PUT_BYTES = 60000, PUTS_MAX = 100 };

static char content[PUT_BYTES];

static void
commit(uint64_t request, enum change_kind kind, const char *path)
{
    struct message message = { .tag = COMMIT,
        .commit = { .request = request,
            .kind = kind,
            .path = view_of(path),
            .mode = 0755,
            .size = kind == PUT ? sizeof content : 0 } };
    struct body body;

    body_copy(&body, (struct view){ content, kind == PUT ? sizeof content : 0 });
    journal_send_with(message, &body);
}

/* A checkpoint may begin at any time. Its flush never ends, because that would free a segment. */
static struct gate_call *
await_change(void)
{
    struct gate_call *call = gate_next(UINT16_MAX);

    check(call);
    return call->is_flush ? gate_change() : call;
}

static enum cause
await_answer(uint64_t request)
{
    const struct message *m = journal_receive(to_router);

    check(m->tag == COMMITTED && m->committed.request == request && m->committed.is_final);
    return m->committed.cause;
}

/* Does the primary receive the last committed change? If yes, the change passes. */
static bool
is_promised(void)
{
    for (;;) {
        struct gate_call *call = gate_next(1);
        struct envelope *answer;

        if (call && !call->is_flush) {
            gate_pass(call);
            return true;
        }
        answer = inbox_wait(to_router, -1, 0);
        if (answer) {
            check(envelope_message(answer)->committed.cause == CAUSE_NO_SPACE);
            envelope_close(&answer);
            return false;
        }
    }
}

/* Write until the journal refuses a write. */
static void
fill_journal(void)
{
    uint64_t request = 100;

    fault_plan("call=allocate do=ENOSPC");
    for (commit(request, PUT, "/f"); is_promised(); commit(++request, PUT, "/f")) {
        check(await_answer(request) == CAUSE_NONE);
        check(request < 100 + PUTS_MAX);
    }
}

static void
free_space(void)
{
    fault_plan(NULL);
}

static void
writes_go_on_when_there_is_space_again(void)
{
    journal_begin();
    fill_journal();
    commit(1, MKDIR, "/refused");
    check(await_answer(1) == CAUSE_NO_SPACE);
    free_space();
    commit(2, MKDIR, "/d");
    gate_pass(await_change());
    check(await_answer(2) == CAUSE_NONE);
    check(!inbox_wait(to_supervisor, -1, 1)); /* the supervisor gets no report of an end */
    journal_end();
}

/* The primary refuses a change while the journal has no space to record the refusal. */
static void
begin_with_an_unlogged_refusal(void)
{
    struct gate_call *attempt;

    journal_begin();
    commit(1, MKDIR, "/d");
    attempt = await_change();
    fill_journal();
    gate_refuse(attempt, CAUSE_NOT_A_DIRECTORY);
}

/* Otherwise, a start would repeat the refused change. */
static void
a_refusal_is_answered_only_after_its_abort_is_durable(void)
{
    begin_with_an_unlogged_refusal();
    check(!inbox_wait(to_router, -1, TRIES_MS));
    free_space();
    check(await_answer(1) == CAUSE_NOT_A_DIRECTORY);
    journal_end();
}

static void
a_slow_checkpoint_limits_the_log(void)
{
    struct gate_call *flush, *change;
    uint64_t request = 1;

    journal_begin();
    journal_send((struct message){ .tag = CONFIG_APPLY, .config_apply.begin = true });
    flush = gate_flush();
    do {
        commit(request, PUT, "/f");
        change = gate_next(TRIES_MS);
        gate_pass(change ? change : flush);
        if (!change)
            gate_pass(await_change());
        check(await_answer(request) == CAUSE_NONE && ++request < 2 * PUTS_MAX);
    } while (change);
    journal_end();
}

static const struct test tests[] = {
    { "a slow checkpoint limits the log", a_slow_checkpoint_limits_the_log },
    { "writes go on when there is space again", writes_go_on_when_there_is_space_again },
    { "a refusal is answered only after its abort is durable",
        a_refusal_is_answered_only_after_its_abort_is_durable },
};

TEST_MAIN(tests)
