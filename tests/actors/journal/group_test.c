/* The disk has no space for a new journal segment. Writes are refused, and succeed again later. */

#include "base/fault/fault.h"
#include "tests/actors/support/journal_place.h"
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>

enum { TRIES_MS = 2500 /* the journal retries each second */, PUT_BYTES = 60000, PUTS_MAX = 100 };

static char content[PUT_BYTES];
/* A FLUSH that came while the journal was filled. An answer would free a segment. */
static struct envelope *kept_flush;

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

static uint64_t
hear_apply(void)
{
    if (journal_receive(to_primary)->tag == FLUSH) /* a checkpoint may begin at any time */
        journal_receive(to_primary);
    check(envelope_message(journal_heard)->tag == APPLY);
    return envelope_message(journal_heard)->apply.attempt;
}

static void
say_applied(uint64_t attempt, enum outcome outcome, enum cause cause)
{
    journal_send((struct message){ .tag = APPLIED,
        .applied = { .attempt = attempt, .outcome = outcome, .cause = cause } });
}

static enum cause
hear_answer(uint64_t request)
{
    const struct message *m = journal_receive(to_router);

    check(m->tag == COMMITTED && m->committed.request == request && m->committed.is_final);
    return m->committed.cause;
}

/* Does the primary receive the last committed change? If yes, report the change as applied. */
static bool
is_promised(void)
{
    for (;;) {
        struct envelope *heard = inbox_wait(to_router, -1, 1);
        const bool is_answered = heard;
        bool is_applied;

        if (!heard)
            heard = inbox_wait(to_primary, -1, 1);
        if (!heard)
            continue;
        is_applied = !is_answered && envelope_message(heard)->tag == APPLY;
        if (!is_answered && !is_applied) {
            check(!kept_flush && envelope_message(heard)->tag == FLUSH);
            kept_flush = heard;
            continue;
        }
        if (is_answered)
            check(envelope_message(heard)->committed.cause == CAUSE_NO_SPACE);
        else
            say_applied(envelope_message(heard)->apply.attempt, DONE, CAUSE_NONE);
        envelope_close(&heard);
        return is_applied;
    }
}

/* Write until the journal refuses a write. */
static void
fill_journal(void)
{
    uint64_t request = 100;

    envelope_close(&kept_flush);
    fault_plan("call=allocate do=ENOSPC");
    for (commit(request, PUT, "/f"); is_promised(); commit(++request, PUT, "/f")) {
        check(hear_answer(request) == CAUSE_NONE);
        check(request < 100 + PUTS_MAX);
    }
}

static void
make_room(void)
{
    fault_plan(NULL);
}

static void
writes_go_on_when_there_is_space_again(void)
{
    journal_begin();
    fill_journal();
    commit(1, MKDIR, "/refused");
    check(hear_answer(1) == CAUSE_NO_SPACE);
    make_room();
    commit(2, MKDIR, "/d");
    say_applied(hear_apply(), DONE, CAUSE_NONE);
    check(hear_answer(2) == CAUSE_NONE);
    check(!inbox_wait(to_supervisor, -1, 1)); /* the supervisor gets no report of an end */
    journal_end();
}

/* The primary refuses a change while the journal has no space to record the refusal. */
static void
begin_with_an_untold_refusal(void)
{
    uint64_t attempt;

    journal_begin();
    commit(1, MKDIR, "/d");
    attempt = hear_apply();
    fill_journal();
    say_applied(attempt, REFUSED, CAUSE_NOT_A_DIRECTORY);
}

/* Otherwise, a start would repeat the refused change. */
static void
what_the_primary_refused_is_told_when_that_is_durable(void)
{
    begin_with_an_untold_refusal();
    check(!inbox_wait(to_router, -1, TRIES_MS));
    make_room();
    check(hear_answer(1) == CAUSE_NOT_A_DIRECTORY);
    journal_end();
}

static const struct test tests[] = {
    { "writes go on when there is space again", writes_go_on_when_there_is_space_again },
    { "what the primary refused is told when that is durable",
        what_the_primary_refused_is_told_when_that_is_durable },
};

TEST_MAIN(tests)
