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
#include <sys/socket.h>
#include <unistd.h>

enum { LOOKUPS = 40, TRIES_MAX = 5, REPEATS_MAX = 50, DESCRIPTORS = 64 };
enum { CONNECT_MS = 100, CONNECT_PATIENCE_S = 20 }; /* the timeout for a stall is longer */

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

static unsigned under_way;

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    (void) lookup;
    (void) report;
    check(outcome == RETRY);
    under_way--;
}

/* Wait for work and do the work. Returns the number of new connections. */
static unsigned
turn(const struct backend_kind *kind, struct backend *backend)
{
    struct pollfd fds[DESCRIPTORS + 1];
    int timeout_ms = -1, one;
    const int watched = kind->watch(backend, fds, DESCRIPTORS, &timeout_ms);
    unsigned connections = 0;

    fds[watched] = (struct pollfd){ .fd = listener, .events = POLLIN };
    poll(fds, (nfds_t) watched + 1, timeout_ms);
    for (; (one = accept(listener, NULL, NULL)) >= 0; connections++)
        close(one);
    kind->turn(backend);
    return connections;
}

/* Returns the number of connections for `count` concurrent lookups. */
static unsigned
connections_for(struct bucket *bucket, unsigned count)
{
    const struct backend_kind *kind = backend_kind_find("s3");
    const struct backend_args args = { .name = "store", .bucket = bucket, .is_reader = true };
    struct lookup lookups[LOOKUPS];
    struct backend *backend;
    struct report report;
    unsigned connections = 0;

    check(kind->open(&backend, &args, &report) == DONE);
    under_way = count;
    for (unsigned i = 0; i < count; i++) {
        lookups[i] = (struct lookup){ .path = "/a", .ended = on_looked };
        kind->lookup(backend, &lookups[i]);
    }
    while (under_way > 0)
        connections += turn(kind, backend);
    kind->close(&backend);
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
all_handles_of_a_bucket_have_one_patience(void)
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
who_does_not_greet_is_given_up(void)
{
    unsigned short port;
    const int silent = listen_somewhere(&port);
    struct bucket *bucket = bucket_behind("https", port);

    bucket->connect_ms = CONNECT_MS;
    alarm(CONNECT_PATIENCE_S); /* the alarm ends this program */
    connections_for(bucket, 1);
    alarm(0);
    bucket_free(&bucket);
    close(silent);
}

/* The service accepts the request, but never answers. */
static void
closing_does_not_wait_for_the_service(void)
{
    const struct backend_kind *kind = backend_kind_find("s3");
    unsigned short port;
    struct pollfd silent = { .fd = listen_somewhere(&port), .events = POLLIN };
    struct bucket *bucket = bucket_behind("http", port);
    const struct backend_args args = { .name = "store", .bucket = bucket, .is_reader = true };
    struct lookup lookup = { .path = "/a" }; /* never ends */
    struct backend *backend;
    struct report report;

    alarm(CONNECT_PATIENCE_S);
    check(kind->open(&backend, &args, &report) == DONE);
    kind->lookup(backend, &lookup);
    check(poll(&silent, 1, -1) == 1);
    kind->close(&backend);
    alarm(0);
    bucket_free(&bucket);
    close(silent.fd);
}

static const struct test tests[] = {
    { "a request without an answer is repeated", one_request_is_repeated },
    { "all handles of a bucket have one patience, and other buckets their own",
        all_handles_of_a_bucket_have_one_patience },
    { "who takes a connection and does not greet is given up", who_does_not_greet_is_given_up },
    { "closing does not wait for the service", closing_does_not_wait_for_the_service },
};

TEST_MAIN(tests)
