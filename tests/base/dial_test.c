/*
 * dial_test - the race between the addresses of a name.
 */

#include "base/memory.h"
#include "base/system/dial.h"
#include "base/system/listener.h"
#include "tests/check.h"

#include <dlfcn.h>
#include <netdb.h>
#include <netinet/in.h>
#include <unistd.h>

enum { LONG_MS = 60000, SHORT_MS = 150 };

static unsigned port;

/* Our resolver knows only numbers. "A+B" is a name with both of these addresses. */
int
getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
    struct addrinfo **found)
{
    __typeof__(getaddrinfo) *real;
    struct addrinfo numeric = *hints;
    char *copy = memory_print("%s", name), *rest = copy;
    int problem = 0;

    *(void **) &real = dlsym(RTLD_NEXT, "getaddrinfo");
    numeric.ai_flags |= AI_NUMERICHOST;
    while (rest && problem == 0) {
        problem = real(strsep(&rest, "+"), service, &numeric, found);
        found = problem == 0 ? &(*found)->ai_next : NULL;
    }
    free(copy);
    return problem;
}

/* The first call chooses the port. */
static int
listen_at(const char *host)
{
    const int fd = listener_open(host, port, &(struct report){ 0 });
    struct sockaddr_in bound = { 0 };

    check(fd >= 0);
    check(getsockname(fd, (struct sockaddr *) &bound, &(socklen_t){ sizeof bound }) == 0);
    port = ntohs(bound.sin_port);
    return fd;
}

static struct dial *
dial_both(unsigned failures)
{
    char endpoint[64];

    snprintf(endpoint, sizeof endpoint, "tcp://127.0.0.1+127.0.0.2:%u", port);
    return dial_new(endpoint, failures);
}

/* Free the dial, and return true if its winner has this host. */
static bool
is_won_by(struct dial *take, const char *host)
{
    const char *winner = dial_wait(take, LONG_MS);
    char expected[64];
    bool is;

    snprintf(expected, sizeof expected, "tcp://%s:%u", host, port);
    is = winner && strcmp(winner, expected) == 0;
    dial_free(&take);
    return is;
}

static void
libzmq_gets_numbers_with_ipv4_first(void)
{
    struct dial *dial = dial_new("tcp://::1+127.1+127.0.0.1:7", 0);

    check(dial_count(dial) == 2);
    check(strcmp(dial_endpoint(dial, 0), "tcp://127.0.0.1:7") == 0);
    check(strcmp(dial_endpoint(dial, 1), "tcp://[::1]:7") == 0);
    dial_free(&dial);
    check(!dial_new("tcp://unknown:7", 0));
}

static void
a_single_address_needs_no_test(void)
{
    static const char *const endpoints[] = { "tcp://127.0.0.1:7", "tcp://[::1]:7", "ipc:///a:7",
        "tcp://lo;name:7", "tcp://name", "tcp://name:0", "tcp://name:65536", "tcp://", "" };

    for (size_t i = 0; i < sizeof endpoints / sizeof *endpoints; i++) {
        struct dial *dial = dial_new(endpoints[i], 0);

        check(strcmp(dial_wait(dial, 0), endpoints[i]) == 0);
        dial_free(&dial);
    }
}

static void
an_address_that_refuses_loses(void)
{
    const int second = listen_at("127.0.0.2");

    check(is_won_by(dial_both(0), "127.0.0.2"));
    close(second);
}

/* The kernel drops packets for a listener whose queue is full. */
static void
an_address_that_drops_packets_loses(void)
{
    const int first = listen_at("127.0.0.1"), second = listen_at("127.0.0.2");
    int filler;

    check(listen(first, 0) == 0);
    filler = listener_dial("127.0.0.1", port);
    check(is_won_by(dial_both(0), "127.0.0.2"));
    close(filler);
    close(first);
    close(second);
}

static void
a_server_that_starts_late_is_found(void)
{
    struct dial *dial;
    int first;

    close(listen_at("127.0.0.1"));
    dial = dial_both(0);
    check(!dial_wait(dial, SHORT_MS));
    first = listen_at("127.0.0.1");
    check(is_won_by(dial, "127.0.0.1"));
    close(first);
}

static void
each_failure_gives_the_head_start_to_the_next_address(void)
{
    const int first = listen_at("127.0.0.1"), second = listen_at("127.0.0.2");

    check(is_won_by(dial_both(0), "127.0.0.1"));
    check(is_won_by(dial_both(1), "127.0.0.2"));
    check(is_won_by(dial_both(2), "127.0.0.1"));
    close(first);
    close(second);
}

static const struct test tests[] = {
    { "libzmq gets numbers, with IPv4 first", libzmq_gets_numbers_with_ipv4_first },
    { "a single address needs no test", a_single_address_needs_no_test },
    { "an address that refuses loses", an_address_that_refuses_loses },
    { "an address that drops packets loses", an_address_that_drops_packets_loses },
    { "a server that starts late is found", a_server_that_starts_late_is_found },
    { "each failure gives the head start to the next address",
        each_failure_gives_the_head_start_to_the_next_address },
};

TEST_MAIN(tests)
