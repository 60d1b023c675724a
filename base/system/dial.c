#include "base/system/dial.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/host.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#define TCP "tcp://"

enum {
    FAMILY_ADDRESSES_MAX = 8, /* of IPv4, and of IPv6 */
    ADDRESSES_MAX = 2 * FAMILY_ADDRESSES_MAX,
    HEAD_START_MS = 100,
    AGAIN_MS = 100, /* after a refusal: the server may be starting */
    PORT_MAX = 65535,
};

struct attempt {
    char *endpoint;
    struct sockaddr_storage address;
    socklen_t length;
    int fd;          /* while it connects; or -1 */
    uint64_t due_ms; /* of the next connect() */
};

struct dial {
    struct attempt attempts[ADDRESSES_MAX];
    size_t count;
};

/* ---- the addresses ------------------------------------------------------------------------- */

/* Return the port of "tcp://HOST:PORT". 0: another form, such as libzmq's "tcp://SOURCE;TARGET". */
static unsigned
port_of(const char *endpoint)
{
    const char *colon = strrchr(endpoint, ':');
    unsigned long port;
    char *end;

    if (!view_begins(view_of(endpoint), TCP) || strchr(endpoint, ';'))
        return 0;
    port = strtoul(colon + 1, &end, 10);
    return *end || port > PORT_MAX ? 0 : (unsigned) port;
}

static struct attempt *
add_attempt(struct dial *self, char *take_endpoint)
{
    self->attempts[self->count] = (struct attempt){ .endpoint = take_endpoint, .fd = -1 };
    return &self->attempts[self->count++];
}

/* /etc/hosts may list an address twice. */
static bool
has_address(const struct dial *self, const struct addrinfo *found)
{
    for (size_t i = 0; i < self->count; i++)
        if (memcmp(&self->attempts[i].address, found->ai_addr, found->ai_addrlen) == 0)
            return true;
    return false;
}

static void
add_address(struct dial *self, const struct addrinfo *found, unsigned port)
{
    char number[NI_MAXHOST] = "", *address;
    struct attempt *attempt;

    getnameinfo(found->ai_addr, found->ai_addrlen, number, sizeof number, NULL, 0, NI_NUMERICHOST);
    address = host_with_port(view_of(number), port);
    attempt = add_attempt(self, memory_print(TCP "%s", address));
    memcpy(&attempt->address, found->ai_addr, found->ai_addrlen);
    attempt->length = found->ai_addrlen;
    free(address);
}

static void
add_family(struct dial *self, const struct addrinfo *found, int family, unsigned port)
{
    const size_t most = self->count + FAMILY_ADDRESSES_MAX;

    for (; found && self->count < most; found = found->ai_next)
        if (found->ai_family == family && !has_address(self, found))
            add_address(self, found, port);
}

static void
look_up(struct dial *self, const char *endpoint, unsigned port)
{
    const struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV };
    const char *begin = endpoint + strlen(TCP), *colon = strrchr(begin, ':');
    char *host = host_bare((struct view){ begin, (size_t) (colon - begin) });
    struct addrinfo *found;

    if (getaddrinfo(host, colon + 1, &hints, &found) == 0) {
        add_family(self, found, AF_INET, port);
        add_family(self, found, AF_INET6, port);
        freeaddrinfo(found);
    }
    free(host);
}

struct dial *
dial_new(const char *endpoint, unsigned failures)
{
    struct dial *self = memory_new(sizeof *self);
    const unsigned port = port_of(endpoint);

    if (port > 0)
        look_up(self, endpoint, port);
    else
        add_attempt(self, memory_print("%s", endpoint));
    for (size_t i = 0; i < self->count; i++)
        self->attempts[(failures + i) % self->count].due_ms = clock_ms() + i * HEAD_START_MS;
    if (self->count == 0)
        dial_free(&self);
    return self;
}

static void
hang_up(struct attempt *attempt)
{
    if (attempt->fd >= 0)
        close(attempt->fd);
    attempt->fd = -1;
    attempt->due_ms = clock_ms() + AGAIN_MS;
}

void
dial_free(struct dial **dial)
{
    struct dial *self = *dial;

    *dial = NULL;
    if (!self)
        return;
    for (size_t i = 0; i < self->count; i++) {
        hang_up(&self->attempts[i]);
        free(self->attempts[i].endpoint);
    }
    free(self);
}

size_t
dial_count(const struct dial *self)
{
    return self->count;
}

const char *
dial_endpoint(const struct dial *self, size_t index)
{
    return self->attempts[index].endpoint;
}

/* ---- the race ------------------------------------------------------------------------------ */

static void
begin_attempt(struct attempt *attempt)
{
    const struct sockaddr *address = (const struct sockaddr *) &attempt->address;

    attempt->fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (attempt->fd < 0 ||
        (connect(attempt->fd, address, attempt->length) != 0 && errno != EINPROGRESS))
        hang_up(attempt);
}

/* Begin the attempts that are due. Wait until one of them ends, another is due, or `until_ms`. */
static const char *
race(struct dial *self, uint64_t until_ms)
{
    const uint64_t now_ms = clock_ms();
    struct pollfd fds[ADDRESSES_MAX];

    for (size_t i = 0; i < self->count; i++) {
        struct attempt *attempt = &self->attempts[i];

        if (attempt->fd < 0 && now_ms >= attempt->due_ms)
            begin_attempt(attempt);
        if (attempt->fd < 0)
            until_ms = MIN(until_ms, attempt->due_ms);
        fds[i] = (struct pollfd){ attempt->fd, POLLOUT, 0 };
    }
    poll(fds, self->count, until_ms > now_ms ? (int) (until_ms - now_ms) : 0);
    for (size_t i = 0; i < self->count; i++) {
        if (fds[i].revents)
            hang_up(&self->attempts[i]);
        if (fds[i].revents == POLLOUT) /* without POLLERR */
            return self->attempts[i].endpoint;
    }
    return NULL;
}

const char *
dial_wait(struct dial *self, uint64_t timeout_ms)
{
    const uint64_t until_ms = clock_ms() + timeout_ms;
    const char *winner = self->count == 1 ? self->attempts[0].endpoint : race(self, until_ms);

    while (!winner && clock_ms() < until_ms)
        winner = race(self, until_ms);
    return winner;
}
