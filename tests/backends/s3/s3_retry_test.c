/*
 * How often the backend retries if a service closes every connection. The service is a
 * socket of the test, which counts and closes connections. Also: how long the backend waits for a
 * silent service.
 */
#include "backends/backend.h"
#include "base/memory.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { LOOKUPS = 40, TRIES_MAX = 5, REPEATS_MAX = 50, TURN_MS = 10 };
enum { CONNECT_MS = 100, ALARM_S = 20 }; /* the timeout for a stall is longer */

static int listener = -1;

static int
listen_somewhere(unsigned short *port)
{
    struct sockaddr_in address = { .sin_family = AF_INET,
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t length = sizeof address;
    const int listening = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);

    check(bind(listening, (struct sockaddr *) &address, length) == 0);
    check(listen(listening, LOOKUPS) == 0);
    check(getsockname(listening, (struct sockaddr *) &address, &length) == 0);
    *port = ntohs(address.sin_port);
    return listening;
}

static struct bucket *
bucket_behind(const char *scheme, unsigned short port)
{
    char *server = memory_print("%s://127.0.0.1:%u", scheme, port);
    struct bucket *bucket = bucket_at(server, "p", "key", "secret");

    free(server);
    bucket->connections = LOOKUPS;
    bucket->connect_ms = bucket->stall_ms = 30000;
    return bucket;
}

static struct bucket *
bucket_there(void)
{
    static unsigned short port;

    if (!port)
        listener = listen_somewhere(&port);
    return bucket_behind("http", port);
}

static struct pool *pool;
static struct backend *store;
static struct fibers lookups = { .limit = LOOKUPS };

static enum outcome
look(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    (void) owner, (void) arg;
    check(blocking_lookup((struct blocking){ backend_kind_find("s3"), store, fiber },
              &(struct lookup){ .path = "/a" }, report) == RETRY);
    return DONE;
}

static void
begin(struct bucket *bucket, unsigned count)
{
    const struct backend_args args = { .name = "store",
        .bucket = bucket,
        .is_reader = true,
        .pool = pool_new() };
    struct report report;

    pool = args.pool;
    check(backend_kind_find("s3")->open(&store, &args, &report) == DONE);
    for (unsigned i = 0; i < count; i++)
        fiber_start(&lookups, look, NULL, NULL);
}

static void
end(void)
{
    fibers_cancel(&lookups);
    backend_kind_find("s3")->close(&store);
    pool_free(&pool);
}

/* Returns the number of connections for `count` concurrent lookups. */
static unsigned
connections_for(struct bucket *bucket, unsigned count)
{
    unsigned connections = 0;

    for (begin(bucket, count); lookups.running; pool_turn(pool)) {
        poll(&(struct pollfd){ .fd = listener, .events = POLLIN }, 1, TURN_MS);
        for (int one; (one = accept(listener, NULL, NULL)) >= 0; connections++)
            close(one);
    }
    end();
    return connections;
}

static void
one_request_is_repeated(void)
{
    struct bucket *bucket = bucket_there();

    check(connections_for(bucket, 1) == TRIES_MAX);
    bucket_free(&bucket);
}

static void
the_handles_of_one_bucket_share_one_retry_budget(void)
{
    struct bucket *bucket = bucket_there(), *other = bucket_there();

    check(connections_for(bucket, LOOKUPS) == LOOKUPS + REPEATS_MAX);
    check(connections_for(bucket, 1) == 1);
    check(connections_for(other, 1) == TRIES_MAX);
    bucket_free(&bucket);
    bucket_free(&other);
}

/* The service accepts the connection, but never answers the TLS handshake. */
static void
a_connection_without_a_handshake_times_out(void)
{
    unsigned short port;
    const int silent = listen_somewhere(&port);
    struct bucket *bucket = bucket_behind("https", port);

    bucket->connect_ms = CONNECT_MS;
    alarm(ALARM_S); /* the alarm ends this program */
    connections_for(bucket, 1);
    alarm(0);
    bucket_free(&bucket);
    close(silent);
}

/* The service accepts the request, but never answers. */
static void
closing_does_not_wait_for_the_service(void)
{
    unsigned short port;
    struct pollfd silent = { .fd = listen_somewhere(&port), .events = POLLIN };
    struct bucket *bucket = bucket_behind("http", port);

    alarm(ALARM_S);
    begin(bucket, 1);
    check(poll(&silent, 1, -1) == 1);
    end();
    alarm(0);
    bucket_free(&bucket);
    close(silent.fd);
}

static const struct test tests[] = {
    { "a request without an answer is repeated", one_request_is_repeated },
    { "the handles of one bucket share one retry budget",
        the_handles_of_one_bucket_share_one_retry_budget },
    { "a connection without a handshake times out", a_connection_without_a_handshake_times_out },
    { "closing does not wait for the service", closing_does_not_wait_for_the_service },
};

TEST_MAIN(tests)
