/* A backup whose store does not answer because the place hangs. */

#include "base/clock.h"
#include "tests/actors/support/journal_place.h"
#include "tests/check.h"

#include <string.h>

enum { LONG_MS = 31000, PATIENCE_MS = 60000 };

static const struct clock_source *usual;
static _Atomic uint64_t ahead_ns;

static uint64_t
shifted_ns(void)
{
    return usual->monotonic_ns() + ahead_ns;
}

static void
begin(void)
{
    static struct clock_source shifted;

    usual = clock_source;
    shifted = (struct clock_source){ shifted_ns, usual->wall_ns };
    clock_source = &shifted;
    journal_begin();
}

static void
end(void)
{
    journal_end();
    clock_source = usual;
}

static struct message_lag
lag(void)
{
    struct message message = { .tag = MESSAGE_TAGS };
    struct view page;

    journal_send((struct message){ .tag = SURVEY, .survey = { .request = 1 } });
    check(journal_receive(to_router)->tag == SURVEYED);
    page = body_view(envelope_body(journal_heard));
    while (message.tag != LAG)
        check(message_next(&page, &message));
    return message.lag;
}

/* The journal reports the state after its next turn. */
static struct message_lag
await_state(const char *state)
{
    const uint64_t until_ms = clock_ms() + PATIENCE_MS;
    struct message_lag is;

    do {
        is = lag();
        check(clock_ms() < until_ms);
    } while (!view_is(is.state, state));
    return is;
}

static void
answer(void)
{
    journal_send((struct message){ .tag = REACHED, .reached = { 1, view_of("") } });
}

static void
await_question(void)
{
    do {
        envelope_close(&journal_heard);
        journal_heard = inbox_wait(to_backup, -1, PATIENCE_MS);
        check(journal_heard);
    } while (envelope_message(journal_heard)->tag != REACH);
}

static void
a_backup_that_does_not_answer_is_down(void)
{
    struct message_lag is;

    begin();
    await_question();
    check(view_is(lag().state, "idle"));
    ahead_ns += LONG_MS * UINT64_C(1000000);
    is = await_state("down");
    check(is.reason.length > 0 && strncmp(is.reason.at, "here does not answer since 3", 28) == 0);
    answer();
    await_state("idle");
    end();
}

/* Otherwise, a disk that was away for a long time would stay down until the next write. */
static void
a_backup_that_answers_is_asked_again(void)
{
    begin();
    for (int i = 0; i < 3; i++) {
        await_question();
        answer();
        ahead_ns += LONG_MS * UINT64_C(1000000);
        check(view_is(lag().state, "idle"));
    }
    end();
}

static const struct test tests[] = {
    { "a backup that does not answer is down", a_backup_that_does_not_answer_is_down },
    { "a backup that answers is asked again", a_backup_that_answers_is_asked_again },
};

TEST_MAIN(tests)
