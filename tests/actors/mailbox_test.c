/* An actor is replaced while its senders continue. */

#include "actors/runtime/mailbox.h"

#include "actors/runtime/actor.h"
#include "base/clock.h"
#include "tests/check.h"

#include <czmq.h>
#include <stdatomic.h>

enum { PATIENCE_MS = 60000 };

static atomic_int heard, closed;
static atomic_int is_to_hang, may_go_on; /* one actor hangs until may_go_on */

static enum outcome
subject_open(void *state, struct host *host, const void *args, struct report *report)
{
    (void) state, (void) host, (void) args, (void) report;
    return DONE;
}

static void
subject_close(void *state)
{
    (void) state;
    closed++;
}

static void
on_surveyed(void *state, struct envelope *envelope)
{
    (void) state, (void) envelope;
    heard++;
    if (atomic_exchange(&is_to_hang, 0))
        while (!may_go_on)
            zclock_sleep(1);
}

static const struct handler handlers[] = { { SURVEYED, on_surveyed } };

static const struct actor_kind subject_kind = {
    .name = "router",
    .size = 1,
    .open = subject_open,
    .close = subject_close,
    HANDLERS(handlers),
};

static void
say_to(struct outlet *outlet)
{
    check(message_send(zsock_resolve(outlet_socket(outlet)), view_of(""),
        &(struct message){ .tag = SURVEYED }, NULL));
}

static bool
is_heard(int times)
{
    for (uint64_t end_ms = clock_ms() + PATIENCE_MS; heard != times && clock_ms() < end_ms;)
        zclock_sleep(1);
    return heard == times;
}

/* Like a store whose place hangs during a reload. */
static void
one_that_hangs_has_a_successor(void)
{
    struct outlet outlet;
    struct report report;
    struct actor *hanging = actor_start(&subject_kind, "hanging", NULL, &report), *next;

    check(hanging);
    outlet_open(&outlet, "hanging");
    is_to_hang = 1;
    say_to(&outlet);
    check(is_heard(1));
    check(!actor_stop_by(&hanging, clock_ms() + 10) && hanging);
    mailbox_replace("hanging");
    next = actor_start(&subject_kind, "hanging", NULL, &report);
    check(next);
    say_to(&outlet);
    check(is_heard(2) && closed == 0);
    actor_stop(&next);
    may_go_on = 1;
    check(actor_stop_by(&hanging, clock_ms() + PATIENCE_MS) && !hanging);
    check(heard == 2 && closed == 2);
    outlet_close(&outlet);
}

static const struct test tests[] = {
    { "one that hangs has a successor, who hears what is said from then on",
        one_that_hangs_has_a_successor },
};

TEST_MAIN(tests)
