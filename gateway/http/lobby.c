#include "gateway/http/lobby.h"

#include "base/clock.h"
#include "base/memory.h"
#include "gateway/gateway.h"
#include "gateway/users/peer.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <utlist.h>
#include <xxhash.h>

enum {
    SWEEP_MS = 500,
    CROWDED_SWEEP_MS = 20,
    GRACE_MS = 500,    /* for the first request, even if the gateway is full */
    ANSWER_MS = 2000,  /* for the answer of a job that ends after the deadline */
    GROUPS = 1024,     /* of addresses, for counting */
    FREED_PARTS = 16,  /* a sweep of a full gateway frees this part of all connections */
    NETWORK_BYTES = 8, /* of an IPv6 address */
};

/* ---- a connection ------------------------------------------------------------------------ */

static void
become(struct visitor *self, enum standing standing)
{
    if (self->standing == DISMISSED)
        return;
    self->standing = standing;
    self->since_ms = clock_ms();
    self->deadline_ms = self->since_ms + STRANGER_MS;
}

struct visitor *
visitor_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

void
visitor_asks(struct visitor *self)
{
    if (self->standing == RESTING)
        become(self, STRANGER);
}

void
visitor_is_known(struct visitor *self, bool has_key)
{
    self->has_shown_key |= has_key;
    if (self->standing != DISMISSED)
        self->standing = GUEST;
}

/* The requests of a stranger renew the deadline, but not the grace. */
void
visitor_is_answered(struct visitor *self)
{
    if (!self->was_answered)
        self->lobby->gateway->unanswered--;
    self->was_answered = true;
    if (self->has_shown_key)
        become(self, RESTING);
    else if (self->standing == GUEST)
        self->standing = STRANGER;
    self->deadline_ms = clock_ms() + STRANGER_MS;
}

static uint64_t
address_of(struct MHD_Connection *connection)
{
    const void *any =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    const struct sockaddr_in *four = any;
    const struct in6_addr *six;

    if (four->sin_family == AF_INET)
        return XXH3_64bits(&four->sin_addr, sizeof four->sin_addr);
    six = &((const struct sockaddr_in6 *) any)->sin6_addr;
    return XXH3_64bits(six, IN6_IS_ADDR_V4MAPPED(six) ? sizeof *six : NETWORK_BYTES);
}

static struct visitor *
arrive(struct lobby *self, struct MHD_Connection *connection)
{
    struct visitor *visitor = memory_new(sizeof *visitor);

    self->gateway->unanswered++;
    visitor->lobby = self;
    visitor->fd =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    visitor->address = address_of(connection);
    if (!self->gateway->s3)
        visitor->user = peer_owner(self->gateway->conf, visitor->fd);
    become(visitor, STRANGER);
    DL_APPEND(self->visitors, visitor);
    self->gateway->connections++;
    return visitor;
}

void
lobby_note(void *lobby, struct MHD_Connection *connection, void **context,
    enum MHD_ConnectionNotificationCode code)
{
    struct lobby *self = lobby;
    struct visitor *visitor = *context;

    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *context = arrive(self, connection);
        return;
    }
    DL_DELETE(self->visitors, visitor);
    self->gateway->connections--;
    if (!visitor->was_answered)
        self->gateway->unanswered--;
    free(visitor);
}

/* ---- the budget -------------------------------------------------------------------------- */

/* The library sees the end of the connection, and closes the socket. */
static void
dismiss(struct visitor *visitor)
{
    shutdown(visitor->fd, SHUT_RDWR);
    visitor->standing = DISMISSED;
}

/* The library does not report the bytes of an unfinished request line. */
static bool
has_spoken(const struct visitor *visitor, uint64_t now_ms)
{
    struct tcp_info info;
    socklen_t length = sizeof info;

    return getsockopt(visitor->fd, IPPROTO_TCP, TCP_INFO, &info, &length) == 0 &&
        visitor->since_ms + GRACE_MS + info.tcpi_last_data_recv < now_ms;
}

static void
check_deadline(struct visitor *visitor, uint64_t now_ms)
{
    if (visitor->is_served && visitor->deadline_ms < now_ms + ANSWER_MS)
        visitor->deadline_ms = now_ms + ANSWER_MS;
    if (now_ms < visitor->deadline_ms)
        return;
    if (visitor->standing == STRANGER)
        dismiss(visitor);
    else if (visitor->standing == RESTING && has_spoken(visitor, now_ms))
        become(visitor, STRANGER);
    else
        visitor->deadline_ms = now_ms + STRANGER_MS;
}

/* Dismisses the oldest strangers of the addresses that have at least the average number. */
static void
make_room(struct lobby *self, uint64_t now_ms)
{
    size_t counts[GROUPS] = { 0 }, strangers = 0, groups = 0;
    size_t wanted = self->gateway->connections_max / FREED_PARTS + 1;

    for (const struct visitor *at = self->visitors; at; at = at->next)
        if (at->standing == STRANGER) {
            groups += counts[at->address % GROUPS]++ == 0;
            strangers++;
        }
    for (struct visitor *at = self->visitors; at && wanted > 0; at = at->next)
        if (at->standing == STRANGER && !at->is_served && now_ms >= at->since_ms + GRACE_MS &&
            counts[at->address % GROUPS] * groups >= strangers) {
            dismiss(at);
            wanted--;
        }
}

int
lobby_sweep(struct lobby *self)
{
    const size_t open = self->gateway->connections, most = self->gateway->connections_max;
    const uint64_t now_ms = clock_ms();

    if (now_ms >= self->swept_ms + (open >= most ? CROWDED_SWEEP_MS : SWEEP_MS)) {
        self->swept_ms = now_ms;
        for (struct visitor *at = self->visitors; at; at = at->next)
            check_deadline(at, now_ms);
        if (open >= most)
            make_room(self, now_ms);
    }
    return open > most / 2 ? CROWDED_SWEEP_MS : SWEEP_MS;
}
