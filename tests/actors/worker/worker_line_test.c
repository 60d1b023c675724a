/* Messages from the server decide how long a worker may use its place. */

#include "actors/worker/worker_internal.h"
#include "base/clock.h"
#include "tests/check.h"

#include <poll.h>

enum { SESSION = 5, PATIENCE_MS = 10000 };

static zsock_t *server;
static struct body worker; /* the worker's address */
static struct lease lease;

/* Wait for the worker's next HAIL, and skip other messages. */
static void
hear_hail(void)
{
    const uint64_t until_ms = clock_ms() + PATIENCE_MS;
    bool was_heard = false;

    while (!was_heard) {
        struct envelope *envelope = NULL;
        struct parcel parcel;

        check(clock_ms() < until_ms);
        if (parcel_receive(zsock_resolve(server), true, &parcel) <= 0) {
            poll(NULL, 0, 1);
            continue;
        }
        if (parcel.session == 0)
            envelope = parcel_open(&parcel);
        was_heard = envelope && envelope_message(envelope)->tag == HAIL;
        if (was_heard) {
            body_clear(&worker);
            body_share(&worker, &parcel.peer);
        }
        envelope_close(&envelope);
        parcel_clear(&parcel);
    }
}

static void
say(struct message message)
{
    link_hail(zsock_resolve(server), &worker, &message);
}

/* Returns the new end of the lease. */
static uint64_t
await_lease(uint64_t longer_than_ms)
{
    const uint64_t until_ms = clock_ms() + PATIENCE_MS;

    while (
        atomic_load(&lease.session) != SESSION || atomic_load(&lease.until_ms) <= longer_than_ms) {
        check(clock_ms() < until_ms);
        poll(NULL, 0, 1);
    }
    return atomic_load(&lease.until_ms);
}

/* The server may have ended the session long ago. */
static void
a_server_that_does_not_know_the_session_lets_nobody_work(void)
{
    struct worker_args args = { .backup = "copy", .kind = backend_kind_find("local") };
    struct line_args line = { .worker = &args, .lease = &lease, .instance = 1 };
    struct link link = { 0 };
    uint64_t lease_ms;
    zactor_t *thread;

    server = zsock_new_router("@tcp://127.0.0.1:*");
    check(server);
    args.server = zsock_endpoint(server);
    line.place = zsock_new(ZMQ_PAIR);
    thread = zactor_new(line_main, &line);
    hear_hail();
    say((struct message){ .tag = ADMIT,
        .admit = { .protocol = LINK_PROTOCOL, .session = SESSION } });
    lease_ms = await_lease(0);

    link_begin(&link, SESSION, false, 0);
    poll(NULL, 0, 20);
    check(link_beat(&link, zsock_resolve(server), &worker));
    lease_ms = await_lease(lease_ms);

    poll(NULL, 0, 20);
    say((struct message){ .tag = ASTRAY, .astray = { SESSION } });
    hear_hail();
    check(atomic_load(&lease.until_ms) == lease_ms && atomic_load(&lease.session) == 0);

    link_end(&link);
    zactor_destroy(&thread);
    zsock_destroy(&line.place);
    zsock_destroy(&server);
    body_clear(&worker);
}

static const struct test tests[] = {
    { "a server that does not know the session lets nobody work",
        a_server_that_does_not_know_the_session_lets_nobody_work },
};

TEST_MAIN(tests)
