/*
 * actor_test - the main loop of every actor.
 */

#include "actors/runtime/actor.h"

#include "actors/runtime/connection_limit.h"
#include "base/clock.h"
#include "tests/check.h"

#include <czmq.h>
#include <stdatomic.h>

enum { TIMEOUT_MS = 60000 };

/* Counters of the actor's actions, for the tests to read. */
static atomic_int opened, from_actors, from_clients, batches, woken, closed;
static _Atomic uint64_t woken_ms;
enum { CONNECTIONS_MAX = 4 };
static atomic_int keeps_waking, posts_at_end;

struct subject {
    struct host *host;
};

static const char *refusal;

static enum outcome
subject_open(void *arg, struct host *host, const void *args, struct report *report)
{
    struct subject *self = arg;

    self->host = host;
    opened++;
    if (refusal)
        return report_set(report, REFUSED, CAUSE_IO, "%s", refusal);
    return args ? host_listen(host, args, NULL, CONNECTIONS_MAX, report) : DONE;
}

static void
subject_close(void *arg)
{
    struct subject *self = arg;

    for (int i = 0; i < posts_at_end; i++, zclock_sleep(1)) /* libzmq's interval for pipe checks */
        host_post(self->host, "gone", &(struct message){ .tag = FATAL }, NULL);
    closed++;
}

static void
count_batch(void *arg)
{
    (void) arg;
    batches++;
}

static void
on_woken(void *arg)
{
    struct subject *self = arg;

    woken++;
    woken_ms = clock_ms();
    if (keeps_waking)
        host_wake_at(self->host, clock_ms());
}

/* Request three timer events. A test runs only long enough to see the earliest. */
static void
on_page_response(void *arg, struct envelope *envelope)
{
    struct subject *self = arg;
    uint64_t ms = envelope_message(envelope)->page_response.count;

    if (posts_at_end > 0)
        host_post(self->host, "gone", &(struct message){ .tag = FATAL }, NULL);
    from_actors++;
    if (ms > 0) {
        host_wake_at(self->host, clock_ms() + 3 * TIMEOUT_MS);
        host_wake_at(self->host, clock_ms() + ms);
        host_wake_at(self->host, clock_ms() + 2 * TIMEOUT_MS);
    }
}

static void
on_ping(void *arg, struct envelope *envelope)
{
    struct subject *self = arg;

    host_welcome(self->host, envelope);
    from_clients++;
    host_reply(self->host, envelope_peer(envelope),
        &(struct message){ .tag = ANSWER, .answer = { .id = envelope_message(envelope)->ping.id } },
        NULL);
}

static const struct handler handlers[] = {
    { PAGE_RESPONSE, on_page_response },
    { PING, on_ping },
};

static const struct actor_kind subject_kind = {
    .name = "router",
    .size = sizeof(struct subject),
    .open = subject_open,
    .close = subject_close,
    .after_batch = count_batch,
    .woken = on_woken,
    HANDLERS(handlers),
};

static struct actor *actor;
static zsock_t *to_actor;

static const char *
own_endpoint(void)
{
    static char endpoint[64];

    snprintf(endpoint, sizeof endpoint, "ipc:///tmp/knarr-actor-%ld.sock", (long) getpid());
    return endpoint;
}

static void
begin(const char *endpoint)
{
    struct report report;

    opened = from_actors = from_clients = batches = woken = closed = 0;
    keeps_waking = posts_at_end = 0;
    refusal = NULL;
    actor = actor_start(&subject_kind, "subject", endpoint, &report);
    check(actor && opened == 1);
    to_actor = zsock_new_push(">inproc://knarr/subject");
    check(to_actor);
}

static void
end(void)
{
    actor_stop(&actor);
    check(!actor && closed == 1);
    zsock_destroy(&to_actor);
}

static void
post(const struct message *message)
{
    check(message_send(zsock_resolve(to_actor), view_of(""), message, NULL));
}

static bool
becomes(const atomic_int *count, int wanted)
{
    for (uint64_t end_ms = clock_ms() + TIMEOUT_MS; *count != wanted && clock_ms() < end_ms;)
        zclock_sleep(1);
    return *count == wanted;
}

static struct message
page_response(uint64_t wake_in_ms)
{
    return (struct message){ .tag = PAGE_RESPONSE, .page_response = { .count = wake_in_ms } };
}

/* ---- starting ------------------------------------------------------------------------------- */

static void
a_failed_open_reports_its_reason(void)
{
    struct report report = { CAUSE_NONE, "" };

    refusal = "there is no disk";
    closed = 0;
    check(!actor_start(&subject_kind, "subject", NULL, &report));
    check(strcmp(report.text, "subject: there is no disk") == 0 && closed == 0);
}

static void
two_actors_cannot_share_a_mailbox(void)
{
    struct report report;

    begin(NULL);
    check(!actor_start(&subject_kind, "subject", NULL, &report));
    check(strstr(report.text, "its mailbox is taken"));
    end();
    begin(NULL); /* the mailbox is free again after a stop */
    end();
}

static void
an_endpoint_that_cannot_be_bound_fails_the_start(void)
{
    struct report report;

    check(!actor_start(&subject_kind, "subject", "ipc:///nowhere/at/all/socket", &report));
    check(strstr(report.text, "cannot listen at ipc:///nowhere"));
}

/* ---- receiving ------------------------------------------------------------------------------- */

static void
a_client_may_send_only_client_messages(void)
{
    const char *endpoint = own_endpoint();
    struct message committed = { .tag = COMMITTED }, inner = page_response(0),
                   ping = { .tag = PING, .ping = { 3 } };
    struct envelope *envelope = NULL;
    zsock_t *client;

    begin(endpoint);
    client = zsock_new_dealer(endpoint);
    check(client);
    check(message_send(zsock_resolve(client), view_of(""), &inner, NULL));
    check(message_send(zsock_resolve(client), view_of(""), &committed, NULL));
    check(message_send(zsock_resolve(client), view_of(""), &ping, NULL));
    check(becomes(&from_clients, 1) && from_actors == 0);
    for (int i = 0; i < TIMEOUT_MS && !envelope; i++, zclock_sleep(1))
        message_receive(zsock_resolve(client), false, &envelope);
    check(envelope && envelope_message(envelope)->answer.id == 3);
    envelope_close(&envelope);
    zsock_destroy(&client);
    end();
}

static _Atomic uint64_t ahead_ns;

static uint64_t
shifted_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t) now.tv_sec * 1000000000 + (uint64_t) now.tv_nsec + ahead_ns;
}

/* Connect a socket. Its monitor reports the end of the connection. */
static zsock_t *
connect_watched(const char *monitor, zsock_t **events)
{
    zsock_t *client = zsock_new(ZMQ_DEALER);
    char *event;

    check(zmq_socket_monitor(zsock_resolve(client), monitor,
              ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED) == 0);
    *events = zsock_new(ZMQ_PAIR);
    check(zsock_connect(*events, "%s", monitor) == 0);
    zsock_set_rcvtimeo(*events, TIMEOUT_MS);
    check(zsock_connect(client, "%s", own_endpoint()) == 0);
    event = zstr_recv(*events);
    check(event);
    zstr_free(&event);
    zsock_flush(*events);
    return client;
}

static void
a_connection_without_a_welcome_times_out(void)
{
    const struct clock_source shifted = { shifted_ns, clock_source->wall_ns },
                              *usual = clock_source;
    zsock_t *silent, *known, *silent_events, *known_events;
    struct message ping = { .tag = PING };
    char *event;

    clock_source = &shifted;
    begin(own_endpoint());
    silent = connect_watched("inproc://silent", &silent_events);
    known = connect_watched("inproc://known", &known_events);
    check(message_send(zsock_resolve(known), view_of(""), &ping, NULL));
    check(becomes(&from_clients, 1));
    ahead_ns = UINT64_C(31000000000);
    event = zstr_recv(silent_events);
    check(event);
    zstr_free(&event);
    check(message_send(zsock_resolve(known), view_of(""), &ping, NULL));
    check(becomes(&from_clients, 2));
    check(!(zsock_events(known_events) & ZMQ_POLLIN));
    zsock_destroy(&silent);
    zsock_destroy(&known);
    zsock_destroy(&silent_events);
    zsock_destroy(&known_events);
    end();
    clock_source = usual;
}

static void
a_listening_actor_takes_no_client_message_from_its_mailbox(void)
{
    struct message ping = { .tag = PING }, foreign = { .tag = COMMIT }, inner = page_response(0);

    begin(own_endpoint());
    post(&ping);
    post(&foreign);
    post(&inner);
    check(becomes(&from_actors, 1) && from_clients == 0);
    end();
}

static void
malformed_frames_are_skipped(void)
{
    struct message inner = page_response(0);

    begin(NULL);
    for (int i = 0; i < 1000; i++)
        check(zmq_send(zsock_resolve(to_actor), "\xdd\xff\xff\xff\xff", 5, 0) == 5);
    check(zmq_send(zsock_resolve(to_actor), "", 0, 0) == 0);
    post(&inner);
    check(becomes(&from_actors, 1));
    end();
}

static void
after_batch_runs_once_for_many_messages(void)
{
    struct message inner = page_response(0);

    begin(NULL);
    for (int i = 0; i < 10000; i++)
        post(&inner);
    check(becomes(&from_actors, 10000));
    check(batches >= 1 && batches < 10000);
    end();
}

/* ---- timers ---------------------------------------------------------------------------------- */

static void
only_the_earliest_timer_fires(void)
{
    struct message inner = page_response(50);
    uint64_t begun = clock_ms();

    begin(NULL);
    post(&inner);
    check(becomes(&woken, 1));
    check(woken_ms - begun >= 50);
    zclock_sleep(20);
    check(woken == 1);
    end();
}

/* ---- stopping -------------------------------------------------------------------------------- */

static void
a_stopping_actor_drains_its_mailbox(void)
{
    struct message inner = page_response(0);

    begin(NULL);
    for (int i = 0; i < 5000; i++)
        post(&inner);
    end();
    check(from_actors == 5000);
}

static void
a_repeating_timer_does_not_prevent_the_stop(void)
{
    struct message inner = page_response(1);

    begin(NULL);
    keeps_waking = 1;
    post(&inner);
    for (uint64_t end_ms = clock_ms() + TIMEOUT_MS; woken < 10 && clock_ms() < end_ms;)
        zclock_sleep(1);
    check(woken >= 10);
    end();
}

static void *
flood(void *arg)
{
    struct message ping = { .tag = PING };
    void *socket = zmq_socket(arg, ZMQ_DEALER);

    zmq_setsockopt(socket, ZMQ_LINGER, &(int){ 0 }, sizeof(int));
    zmq_connect(socket, own_endpoint());
    while (!closed)
        message_send(socket, view_of(""), &ping, NULL);
    zmq_close(socket);
    return NULL;
}

static void
a_flooding_client_does_not_prevent_the_stop(void)
{
    void *context = zmq_ctx_new();
    pthread_t thread;

    begin(own_endpoint());
    check(context && pthread_create(&thread, NULL, flood, context) == 0);
    for (uint64_t end_ms = clock_ms() + TIMEOUT_MS; from_clients < 100 && clock_ms() < end_ms;)
        zclock_sleep(1);
    end(); /* the thread sends until the stop */
    pthread_join(thread, NULL);
    zmq_ctx_term(context);
}

static int
count_lines(int log, const char *word)
{
    FILE *file = fdopen(log, "r");
    char line[512];
    int lines = 0;

    rewind(file);
    while (fgets(line, sizeof line, file))
        lines += strstr(line, word) != NULL;
    fclose(file);
    return lines;
}

/* Count the log lines about messages to an actor that has ended. */
static int
failed_posts_logged(void)
{
    char path[] = "/tmp/knarr-actor-log-XXXXXX";
    int log = mkstemp(path), usual = dup(STDERR_FILENO);
    struct inbox *gone = inbox_open("gone");
    struct message inner = page_response(0);
    struct envelope *envelope;

    check(log >= 0 && usual >= 0);
    begin(NULL);
    posts_at_end = 100;
    post(&inner);
    envelope = inbox_wait(gone, -1, TIMEOUT_MS);
    check(envelope);
    envelope_close(&envelope);
    inbox_close(&gone);
    dup2(log, STDERR_FILENO);
    end();
    dup2(usual, STDERR_FILENO);
    close(usual);
    remove(path);
    return count_lines(log, "post_failed");
}

/* Otherwise, the log would have a line for each message. */
static void
posts_to_an_ended_actor_are_logged_once(void)
{
    check(failed_posts_logged() == 1);
}

static void
posts_to_an_ended_actor_are_not_logged_during_shutdown(void)
{
    actors_stop_by(clock_ms() + TIMEOUT_MS);
    check(failed_posts_logged() == 0);
    actors_stop_by(UINT64_MAX);
}

/* libzmq frees the name of a monitor some time after the close. */
static void
a_connection_limit_opens_right_after_a_close(void)
{
    for (int i = 0; i < 2000; i++) {
        zsock_t *socket = zsock_new(ZMQ_ROUTER);
        struct connection_limit *limit =
            connection_limit_open(zsock_resolve(socket), CONNECTIONS_MAX);

        connection_limit_close(&limit);
        zsock_destroy(&socket);
    }
}

static const struct test tests[] = {
    { "a connection limit opens right after a close",
        a_connection_limit_opens_right_after_a_close },
    { "a failed open reports its reason", a_failed_open_reports_its_reason },
    { "two actors cannot share a mailbox", two_actors_cannot_share_a_mailbox },
    { "an endpoint that cannot be bound fails the start",
        an_endpoint_that_cannot_be_bound_fails_the_start },
    { "a client may send only client messages", a_client_may_send_only_client_messages },
    { "a connection without a welcome times out", a_connection_without_a_welcome_times_out },
    { "a listening actor takes no client message from its mailbox",
        a_listening_actor_takes_no_client_message_from_its_mailbox },
    { "malformed frames are skipped", malformed_frames_are_skipped },
    { "after_batch runs once for many messages", after_batch_runs_once_for_many_messages },
    { "only the earliest timer fires", only_the_earliest_timer_fires },
    { "a stopping actor drains its mailbox", a_stopping_actor_drains_its_mailbox },
    { "a repeating timer does not prevent the stop", a_repeating_timer_does_not_prevent_the_stop },
    { "a flooding client does not prevent the stop", a_flooding_client_does_not_prevent_the_stop },
    { "posts to an ended actor are logged once", posts_to_an_ended_actor_are_logged_once },
    { "posts to an ended actor are not logged during shutdown",
        posts_to_an_ended_actor_are_not_logged_during_shutdown },
};

TEST_MAIN(tests)
