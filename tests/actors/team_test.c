/* Actors that share threads. */

#include "actors/runtime/actor.h"

#include "base/clock.h"
#include "tests/check.h"

#include <czmq.h>
#include <stdatomic.h>

enum { PATIENCE_MS = 60000 };
enum { FIRST, SECOND, THIRD, MEMBERS };

/* The field `count` of a SURVEYED tells the receiver what to do. `request` numbers the messages. */
enum deed { NOTHING, PASS_ON, PASS_ON_AND_BLOCK, PASS_ON_A_BLOCK, BLOCK, SET_TIMER, CIRCLE };

static const char *const names[MEMBERS] = { "first", "second", "third" };

static struct {
    atomic_int heard, woken, turns_at_once;
    _Atomic pthread_t thread; /* of the last message */
} seen[MEMBERS];
static atomic_bool is_released;
static atomic_int blocked;

struct subject {
    struct host *host;
    int index;
    uint64_t sent, circled; /* messages of CIRCLE */
};

static enum outcome
subject_open(void *arg, struct host *host, const void *args, struct report *report)
{
    struct subject *self = arg;

    (void) report;
    *self = (struct subject){ .host = host, .index = *(const int *) args };
    return DONE;
}

static void
subject_close(void *arg)
{
    (void) arg;
}

static void
pass_on(struct subject *self, enum deed deed, uint64_t number)
{
    host_post(self->host, names[(self->index + 1) % MEMBERS],
        &(struct message){ .tag = SURVEYED, .surveyed = { .request = number, .count = deed } },
        NULL);
}

static void
block(void)
{
    blocked++;
    while (!is_released)
        zclock_sleep(1);
}

/* A message without a number comes from the test, and goes once around the circle. */
static void
circle(struct subject *self, uint64_t number)
{
    check(number == 0 || number == ++self->circled);
    if (number == 0 || self->index != FIRST)
        pass_on(self, CIRCLE, ++self->sent);
}

static void
on_surveyed(void *arg, struct envelope *envelope)
{
    const struct message_surveyed *m = &envelope_message(envelope)->surveyed;
    struct subject *self = arg;

    check(++seen[self->index].turns_at_once == 1);
    seen[self->index].thread = pthread_self();
    if (m->count == PASS_ON || m->count == PASS_ON_AND_BLOCK)
        pass_on(self, NOTHING, 0);
    if (m->count == PASS_ON_A_BLOCK)
        pass_on(self, BLOCK, 0);
    if (m->count == BLOCK || m->count == PASS_ON_AND_BLOCK)
        block();
    if (m->count == SET_TIMER)
        host_wake_at(self->host, clock_ms() + 20);
    if (m->count == CIRCLE)
        circle(self, m->request);
    seen[self->index].turns_at_once--;
    seen[self->index].heard++;
}

static void
on_woken(void *arg)
{
    const struct subject *self = arg;

    seen[self->index].woken++;
}

static const struct handler handlers[] = {
    { SURVEYED, on_surveyed },
};

static const struct actor_kind subject_kind = {
    .name = "router",
    .size = sizeof(struct subject),
    .open = subject_open,
    .close = subject_close,
    .woken = on_woken,
    HANDLERS(handlers),
};

static struct team *team;
static struct actor *actors[MEMBERS];
static zsock_t *outlets[MEMBERS];

static void
start(int index)
{
    struct report report;

    actors[index] = actor_start_in(team, &subject_kind, names[index], &index, &report);
    outlets[index] = zsock_new(ZMQ_PUSH);
    check(actors[index] && outlets[index]);
    zsock_set_sndhwm(outlets[index], 0);
    check(zsock_connect(outlets[index], "inproc://knarr/%s", names[index]) == 0);
}

static void
begin(int started)
{
    struct report report;

    for (int i = 0; i < MEMBERS; i++)
        seen[i].heard = seen[i].woken = 0;
    is_released = false;
    blocked = 0;
    team = team_new(names, MEMBERS, &report);
    check(team);
    for (int i = 0; i < started; i++)
        start(i);
}

static void
end(void)
{
    is_released = true;
    for (int i = 0; i < MEMBERS; i++) {
        actor_stop(&actors[i]);
        zsock_destroy(&outlets[i]);
    }
    team_free(&team);
}

static void
tell(int index, enum deed deed)
{
    check(message_send(zsock_resolve(outlets[index]), view_of(""),
        &(struct message){ .tag = SURVEYED, .surveyed = { .count = deed } }, NULL));
}

static bool
becomes(const atomic_int *count, int wanted)
{
    for (uint64_t end_ms = clock_ms() + PATIENCE_MS; *count != wanted && clock_ms() < end_ms;)
        zclock_sleep(1);
    return *count == wanted;
}

/* On a loaded machine, another thread sometimes takes over. */
static void
the_thread_of_the_sender_takes_the_turn_of_the_receiver(void)
{
    int same = 0;

    begin(MEMBERS);
    for (int i = 1; i <= 100; i++) {
        tell(FIRST, PASS_ON);
        check(becomes(&seen[SECOND].heard, i));
        same += pthread_equal(seen[FIRST].thread, seen[SECOND].thread) != 0;
    }
    check(same > 50);
    end();
}

static void
a_message_arrives_while_its_sender_blocks(void)
{
    begin(MEMBERS);
    zclock_sleep(20); /* the first turns are over, and all threads wait */
    tell(FIRST, PASS_ON_AND_BLOCK);
    check(becomes(&seen[SECOND].heard, 1) && seen[FIRST].heard == 0);
    end();
}

static void
a_member_works_while_all_others_block(void)
{
    begin(MEMBERS);
    tell(FIRST, PASS_ON_A_BLOCK);
    tell(THIRD, BLOCK);
    check(becomes(&blocked, 2));
    tell(FIRST, SET_TIMER);
    check(becomes(&seen[FIRST].woken, 1));
    check(!actor_stop_by(&actors[SECOND], clock_ms() + 10));
    check(actor_stop_by(&actors[FIRST], clock_ms() + PATIENCE_MS));
    end();
}

static void
a_timer_outlives_the_end_of_another_member(void)
{
    begin(MEMBERS);
    tell(SECOND, SET_TIMER);
    check(becomes(&seen[SECOND].heard, 1));
    actor_stop(&actors[FIRST]);
    actor_stop(&actors[THIRD]);
    check(becomes(&seen[SECOND].woken, 1));
    end();
}

static void
a_message_waits_for_the_start_of_its_receiver(void)
{
    begin(1);
    tell(FIRST, PASS_ON);
    check(becomes(&seen[FIRST].heard, 1));
    start(SECOND);
    tell(SECOND, PASS_ON); /* the third member never starts */
    check(becomes(&seen[SECOND].heard, 2));
    end();
}

static void
messages_keep_their_order_and_turns_never_overlap(void)
{
    enum { MESSAGES = 20000 };

    begin(MEMBERS);
    for (int i = 0; i < MESSAGES; i++) {
        tell(FIRST, CIRCLE);
        tell(THIRD, NOTHING);
    }
    check(becomes(&seen[FIRST].heard, 2 * MESSAGES) && becomes(&seen[THIRD].heard, 2 * MESSAGES));
    end();
}

static const struct test tests[] = {
    { "the thread of the sender takes the turn of the receiver",
        the_thread_of_the_sender_takes_the_turn_of_the_receiver },
    { "a message arrives while its sender blocks", a_message_arrives_while_its_sender_blocks },
    { "a member works while all others block", a_member_works_while_all_others_block },
    { "a timer outlives the end of another member", a_timer_outlives_the_end_of_another_member },
    { "a message waits for the start of its receiver",
        a_message_waits_for_the_start_of_its_receiver },
    { "messages keep their order and turns never overlap",
        messages_keep_their_order_and_turns_never_overlap },
};

TEST_MAIN(tests)
