#include "gateway/http/admission.h"

#include "base/clock.h"
#include "base/memory.h"
#include "gateway/core/context.h"
#include "gateway/users/peer.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>
#include <utlist.h>
#include <xxhash.h>

enum {
    SWEEP_MS = 500,
    BUSY_SWEEP_MS = 20,
    GRACE_MS = 500,       /* for the first request, even if the gateway is full */
    ANSWER_MS = 2000,     /* for the answer of a job that ends after the deadline */
    GROUPS = 1024,        /* of addresses, for counting */
    EVICTED_DIVISOR = 16, /* a sweep of a full gateway frees connections_max / this */
    NETWORK_BYTES = 8,    /* of an IPv6 address */
    LINGER_MS = 1000,
    STOP_LINGER_MS = 250,
    UNSENT_BYTES = 128 << 10,
    DISCARDED_CLIENTS = 16,     /* in one turn of the loop */
    DISCARDED_BYTES = 64 << 10, /* of each */
};

/* ---- a connection ------------------------------------------------------------------------ */

static void
set_state(struct http_client *self, enum http_client_state state)
{
    if (self->state == HTTP_CLOSING)
        return;
    self->state = state;
    self->since_ms = clock_ms();
    self->deadline_ms = self->since_ms + LOGIN_TIMEOUT_MS;
}

struct http_client *
http_client_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

void
http_client_begin_request(struct http_client *self)
{
    self->has_request = true;
    if (self->state == HTTP_IDLE)
        set_state(self, HTTP_UNAUTHENTICATED);
}

static void
leave_budget(struct http_client *self)
{
    budget_return(self->budget, CONNECTIONS, 1);
    self->budget = NULL;
}

/* The kernel would otherwise keep megabytes for each client that has stopped reading. */
static bool
enter_budget(struct http_client *self, struct budget *budget)
{
    leave_budget(self);
    if (!budget_take(budget, CONNECTIONS, 1))
        return false;
    self->budget = budget;
    setsockopt(self->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){ budget ? UNSENT_BYTES : 0 },
        sizeof(int));
    return true;
}

bool
http_client_admit(struct http_client *self, struct budget *budget)
{
    if (budget != self->budget && !enter_budget(self, budget))
        return false;
    self->has_authenticated |= !budget || !budget->is_keyless;
    if (self->state != HTTP_CLOSING)
        self->state = HTTP_ADMITTED;
    return true;
}

/* Record an answer.  A request without a key renews the deadline, but not the grace. */
void
http_client_end_request(struct http_client *self)
{
    self->has_request = false;
    self->active_ms = clock_ms();
    self->was_answered = true;
    if (self->has_authenticated)
        set_state(self, HTTP_IDLE);
    else if (self->state == HTTP_ADMITTED)
        self->state = HTTP_UNAUTHENTICATED;
    if (!self->has_authenticated)
        leave_budget(self);
    self->deadline_ms = clock_ms() + LOGIN_TIMEOUT_MS;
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

static struct http_client *
add_client(struct admission *self, struct MHD_Connection *connection)
{
    struct http_client *client = memory_new(sizeof *client);

    client->active_ms = clock_ms();
    client->admission = self;
    client->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    client->address = address_of(connection);
    if (!self->gateway->s3)
        client->user = peer_owner(self->gateway->conf, client->fd);
    set_state(client, HTTP_UNAUTHENTICATED);
    DL_APPEND(self->clients, client);
    self->count++;
    self->gateway->connections++;
    return client;
}

static void
remove_client(struct admission *self, struct http_client *client)
{
    if (client->is_discarding) {
        epoll_ctl(self->epoll, EPOLL_CTL_DEL, client->fd, NULL);
        close(client->fd);
        self->discarding--;
    }
    DL_DELETE(self->clients, client);
    leave_budget(client);
    self->count--;
    self->gateway->connections--;
    free(client);
}

/* ---- refused bodies ---------------------------------------------------------------------- */

/* Keep the socket that the library is about to close.  False: let the connection end. */
static bool
begin_discarding(struct admission *self, struct http_client *client)
{
    struct epoll_event event = { EPOLLIN, { .ptr = client } };
    int fd;

    if (client->discard == DISCARD_NOTHING || client->state == HTTP_CLOSING)
        return false;
    fd = fcntl(client->fd, F_DUPFD_CLOEXEC, 0);
    if (fd < 0)
        return false;
    if (epoll_ctl(self->epoll, EPOLL_CTL_ADD, fd, &event) != 0) {
        close(fd);
        return false;
    }
    client->fd = fd;
    client->is_discarding = true;
    self->discarding++;
    leave_budget(client);
    set_state(client, HTTP_UNAUTHENTICATED);
    return true;
}

/* A draining gateway renews no deadline, or an endless body would keep the process alive. */
static void
discard_piece(struct admission *self, struct http_client *client)
{
    char unused[DISCARDED_BYTES]; /* with MSG_TRUNC, the kernel copies nothing */
    const ssize_t got = recv(client->fd, unused, sizeof unused, MSG_DONTWAIT | MSG_TRUNC);

    if (got == 0 || (got < 0 && errno != EAGAIN) || client->state == HTTP_CLOSING)
        remove_client(self, client);
    else if (got > 0 && client->discard == DISCARD_UNTIL_SILENCE && !self->gateway->is_draining)
        client->deadline_ms = clock_ms() + LOGIN_TIMEOUT_MS;
}

void
admission_discard(struct admission *self)
{
    struct epoll_event events[DISCARDED_CLIENTS];
    const int count =
        self->discarding > 0 ? epoll_wait(self->epoll, events, DISCARDED_CLIENTS, 0) : 0;

    for (int i = 0; i < count; i++)
        discard_piece(self, events[i].data.ptr);
}

/*
 * End the oldest discarding client, if possible one with the newcomer's address.  The library no
 * longer counts these clients, so they could otherwise take the descriptors that files need.
 */
static void
make_room_for(struct admission *self, const struct http_client *newcomer)
{
    struct http_client *chosen = NULL;

    for (struct http_client *at = self->clients; at; at = at->next) {
        if (at->is_discarding && (!chosen || at->address == newcomer->address))
            chosen = at;
        if (chosen && chosen->address == newcomer->address)
            break;
    }
    if (chosen)
        remove_client(self, chosen);
}

/* ---- the clients of a loop --------------------------------------------------------------- */

bool
admission_init(struct admission *self, struct gateway *gateway)
{
    *self = (struct admission){ .gateway = gateway, .epoll = epoll_create1(EPOLL_CLOEXEC) };
    return self->epoll >= 0;
}

void
admission_on_connection(void *admission, struct MHD_Connection *connection, void **context,
    enum MHD_ConnectionNotificationCode code)
{
    struct admission *self = admission;
    struct http_client *client = *context;

    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *context = add_client(self, connection);
        if (self->count > self->gateway->connections_max / HTTP_THREADS)
            make_room_for(self, *context);
    } else if (!begin_discarding(self, client)) {
        remove_client(self, client);
    }
}

/* ---- the budget -------------------------------------------------------------------------- */

/* Shut the connection down.  Its reader sees the end of the connection, and closes the socket. */
static void
disconnect(struct http_client *client)
{
    shutdown(client->fd, SHUT_RDWR);
    client->state = HTTP_CLOSING;
}

/*
 * Ask the kernel whether an idle client has sent bytes.  The library does not report the bytes of
 * an unfinished request line.
 */
static bool
has_sent_bytes(const struct http_client *client, uint64_t now_ms)
{
    struct tcp_info info;
    socklen_t length = sizeof info;

    return getsockopt(client->fd, IPPROTO_TCP, TCP_INFO, &info, &length) == 0 &&
        client->since_ms + GRACE_MS + info.tcpi_last_data_recv < now_ms;
}

static void
check_deadline(struct http_client *client, uint64_t now_ms)
{
    if (client->has_job && client->deadline_ms < now_ms + ANSWER_MS)
        client->deadline_ms = now_ms + ANSWER_MS;
    if (now_ms < client->deadline_ms)
        return;
    if (client->state == HTTP_UNAUTHENTICATED)
        disconnect(client);
    else if (client->state == HTTP_IDLE && has_sent_bytes(client, now_ms))
        set_state(client, HTTP_UNAUTHENTICATED);
    else
        client->deadline_ms = now_ms + LOGIN_TIMEOUT_MS;
}

/*
 * Disconnect the oldest unauthenticated clients of the addresses that have at least the average
 * number.
 */
static void
evict_unauthenticated(struct admission *self, uint64_t now_ms)
{
    size_t counts[GROUPS] = { 0 }, unauthenticated = 0, groups = 0;
    size_t wanted = self->gateway->connections_max / EVICTED_DIVISOR + 1;

    for (const struct http_client *at = self->clients; at; at = at->next)
        if (at->state == HTTP_UNAUTHENTICATED) {
            groups += counts[at->address % GROUPS]++ == 0;
            unauthenticated++;
        }
    for (struct http_client *at = self->clients; at && wanted > 0; at = at->next)
        if (at->state == HTTP_UNAUTHENTICATED && !at->has_job &&
            now_ms >= at->since_ms + GRACE_MS &&
            counts[at->address % GROUPS] * groups >= unauthenticated) {
            disconnect(at);
            wanted--;
        }
}

/*
 * Return true if a draining gateway should wait for a request on this connection.  A stop waits only
 * for a busy client.  Otherwise a first request has the login timeout, because even clients that
 * repeat a request on a used connection do not do so on a new one.
 */
static bool
lingers(const struct http_client *client, uint64_t now_ms)
{
    const struct gateway *gateway = client->admission->gateway;

    if (gateway->is_stopping)
        return now_ms < client->active_ms + STOP_LINGER_MS;
    return !client->was_answered ||
        now_ms < MAX(client->active_ms, gateway->drained_ms) + LINGER_MS;
}

/* Return true if a draining gateway need not wait for this client. */
static bool
is_dispensable(const struct http_client *client, uint64_t now_ms)
{
    if (client->is_discarding)
        return client->admission->gateway->is_stopping;
    return !client->has_request && !lingers(client, now_ms) &&
        recv(client->fd, &(char){ 0 }, 1, MSG_PEEK | MSG_DONTWAIT) <= 0;
}

/* If we left this to the exit, requests would still arrive while the kernel frees our memory. */
static void
disconnect_idle(struct admission *self, uint64_t now_ms)
{
    for (struct http_client *at = self->clients; at; at = at->next)
        if (at->state != HTTP_CLOSING && is_dispensable(at, now_ms))
            disconnect(at);
}

int
admission_sweep(struct admission *self)
{
    const size_t open = self->gateway->connections, max = self->gateway->connections_max;
    const uint64_t now_ms = clock_ms();
    const bool is_draining = self->gateway->is_draining;
    /* After its connection limit, the library needs one more turn to accept again. */
    const bool is_at_rest = !self->clients && !self->had_clients;

    self->had_clients = self->clients != NULL;
    if (is_at_rest)
        return -1;
    if (now_ms >= self->swept_ms + (open >= max || is_draining ? BUSY_SWEEP_MS : SWEEP_MS)) {
        self->swept_ms = now_ms;
        for (struct http_client *at = self->clients; at; at = at->next)
            check_deadline(at, now_ms);
        if (open >= max)
            evict_unauthenticated(self, now_ms);
        if (is_draining)
            disconnect_idle(self, now_ms);
    }
    return open > max / 2 || is_draining ? BUSY_SWEEP_MS : SWEEP_MS;
}
