/*
 * hub_test - which worker gets a backup, and how long the worker keeps the backup.
 */

#include "actors/worker/hub_internal.h"
#include "base/clock.h"
#include "base/memory.h"
#include "tests/check.h"
#include "transport/revision.h"

#include <utlist.h>

#define PROXIES "inproc://hub-test"

static struct hub hub;

static void
add_worker(uint64_t instance)
{
    struct session *session = memory_new(sizeof *session);

    session->backup = memory_copy("copy", 4);
    session->instance = instance;
    session->received_ms = session->heartbeat_ms = clock_ms();
    body_copy(&session->peer, view_of("somewhere"));
    link_begin(&session->link, instance, 0, -1);
    DL_APPEND(hub.sessions, session);
}

static void
begin(void)
{
    hub = (struct hub){ 0 };
    hub.workers = zsock_new(ZMQ_ROUTER);
    hub.proxies = zsock_new_router("@" PROXIES);
    hub.limit = connection_limit_open(zsock_resolve(hub.workers), 10);
    outlet_open(&hub.journal, "journal");
}

static void
end(void)
{
    sessions_free(&hub);
    relay_free(&hub);
    hub_history_free(&hub);
    /* Without the unbind, the endpoint becomes free only some time later. */
    check(zmq_unbind(zsock_resolve(hub.proxies), PROXIES) == 0);
    zsock_destroy(&hub.proxies);
    outlet_close(&hub.journal);
    connection_limit_close(&hub.limit);
    zsock_destroy(&hub.workers);
}

static void
hello_as(const char *from, struct message_hello fields)
{
    const struct message hello = { .tag = HELLO, .hello = fields };
    struct link_message incoming = { .has_header = true, .connection = -1 };
    char packed[256];

    body_copy(&incoming.peer, view_of(from));
    body_copy(&incoming.header,
        (struct view){ packed, message_pack(&hello, packed, sizeof packed) });
    body_init(&incoming.body);
    session_receive(&hub, &incoming);
    link_message_clear(&incoming);
}

static void
hello(const char *from, uint64_t instance)
{
    hello_as(from,
        (struct message_hello){ .revision = REVISION,
            .backup = view_of("copy"),
            .instance = instance });
}

/* The worker has long abandoned the connection of this HELLO, and its request for a new session. */
static void
a_hello_that_comes_late_ends_no_session(void)
{
    begin();
    add_worker(1);
    hello("elsewhere", 1);
    check(hub.sessions && hub.sessions->link.session == 1 && !hub.sessions->next);
    end();
}

static void
a_connection_has_one_session(void)
{
    struct message_hello other = { .revision = REVISION,
        .backup = view_of("other"),
        .instance = 2 };

    begin();
    add_worker(1);
    hello_as("somewhere", other);
    check(!hub.sessions->next);
    hello_as("elsewhere", other);
    check(hub.sessions->next && !hub.sessions->next->next);
    end();
}

static void
a_second_worker_gets_the_backup_only_if_the_first_is_silent(void)
{
    begin();
    add_worker(1);
    hello("elsewhere", 2);
    check(hub.sessions->instance == 1 && hub.sessions->has_duplicate && !hub.sessions->next);
    hub.sessions->received_ms -= 3000;
    hello("elsewhere", 2);
    check(hub.sessions->instance == 2 && !hub.sessions->next);
    end();
}

static void
a_worker_of_another_version_gets_no_session(void)
{
    begin();
    hello_as("somewhere",
        (struct message_hello){ .revision = REVISION + 1, .backup = view_of("copy") });
    check(!hub.sessions);
    end();
}

static void
a_new_connection_gets_a_new_session(void)
{
    begin();
    add_worker(1);
    hub.sessions->received_ms -= 3000;
    hello("elsewhere", 1);
    check(hub.sessions && hub.sessions->link.session != 1 && !hub.sessions->next);
    end();
}

static const struct test tests[] = {
    { "a new connection gets a new session", a_new_connection_gets_a_new_session },
    { "a connection has one session", a_connection_has_one_session },
    { "a second worker gets the backup only if the first is silent",
        a_second_worker_gets_the_backup_only_if_the_first_is_silent },
    { "a worker of another version gets no session", a_worker_of_another_version_gets_no_session },
    { "a hello that comes late ends no session", a_hello_that_comes_late_ends_no_session },
};

TEST_MAIN(tests)
