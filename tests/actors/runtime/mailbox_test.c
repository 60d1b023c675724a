/*
 * mailbox_test - actors are replaced while their senders continue.
 */

#include "actors/runtime/actor.h"
#include "tests/check.h"

enum { TIMEOUT_MS = 60000, RUNS = 300 }; /* more than an actor has outlets */

static enum outcome
subject_open(void *state, struct host *host, const void *args, struct report *report)
{
    (void) args, (void) report;
    *(struct host **) state = host;
    return DONE;
}

static void
subject_close(void *state)
{
    (void) state;
}

/* Passes the message on to the mailbox in `next`, and then tells the test. */
static void
on_page_response(void *state, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);
    char *to = view_dup(message->page_response.next);

    host_post(*(struct host **) state, to, message, NULL);
    host_post(*(struct host **) state, "slot/11", message, NULL);
    free(to);
}

static const struct handler handlers[] = { { PAGE_RESPONSE, on_page_response } };

static const struct actor_kind subject_kind = {
    .name = "router",
    .size = sizeof(struct host *),
    .open = subject_open,
    .close = subject_close,
    HANDLERS(handlers),
};

static bool
receives(struct inbox *inbox, const char *name)
{
    struct envelope *envelope = inbox_wait(inbox, -1, TIMEOUT_MS);
    const bool is_right = envelope && view_is(envelope_message(envelope)->page_response.next, name);

    envelope_close(&envelope);
    return is_right;
}

/* Replace an actor many times, as reloads replace the actor of a backup. */
static void
each_actor_of_a_slot_gets_the_messages_from_before_its_start(void)
{
    struct inbox *test = inbox_open("slot/11");
    struct report report;
    struct actor *sender = actor_start(&subject_kind, "sender", NULL, &report);

    check(sender);
    for (int run = 0; run < RUNS; run++) {
        char name[32];
        struct inbox *inbox;

        snprintf(name, sizeof name, run > 0 ? "slot/1@%d" : "slot/1", run);
        inbox_post(test, "sender",
            &(struct message){ .tag = PAGE_RESPONSE, .page_response = { .next = view_of(name) } },
            NULL);
        check(receives(test, name));
        inbox = inbox_open(name);
        check(receives(inbox, name));
        inbox_close(&inbox);
    }
    actor_stop(&sender);
    inbox_close(&test);
}

static const struct test tests[] = {
    { "each actor of a slot gets the messages from before its start",
        each_actor_of_a_slot_gets_the_messages_from_before_its_start },
};

TEST_MAIN(tests)
