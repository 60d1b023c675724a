#include "tests/sim/runtime/sockets.h"

#include "actors/runtime/mailbox.h"
#include "base/memory.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/mail.h"
#include "tests/sim/runtime/network.h"
#include "tests/sim/runtime/waits.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <utlist.h>

enum { FD_FIRST = 100000, ENDPOINTS_MAX = 3 };

struct sim_socket {
    struct sim_socket *next;
    int type, number;
    unsigned machine;
    char endpoints[ENDPOINTS_MAX][ENDPOINT_BYTES];
    struct packet *writing, *reading;
    struct sim_mailbox *inbox;    /* if the socket is a mailbox */
    struct wire *target;          /* of the outgoing packet */
    char mailbox[SIM_NAME_BYTES]; /* the name of the connected actor's mailbox; or "" */
};

static struct sim_socket *sockets;
static int numbers;
static bool has_more;

/* ---- sockets --------------------------------------------------------------------------------- */

static struct sim_socket *
of(void *socket)
{
    return socket;
}

zsock_t *
zsock_new_checked(int type, const char *file, size_t line)
{
    struct sim_socket *socket = memory_new(sizeof *socket);

    (void) file, (void) line;
    socket->type = type;
    socket->number = ++numbers;
    socket->machine = sim_machine();
    LL_APPEND(sockets, socket);
    return (zsock_t *) socket;
}

void
sim_socket_pair(zsock_t **one, zsock_t **other)
{
    *one = zsock_new(ZMQ_PAIR);
    *other = zsock_new(ZMQ_PAIR);
    wire_new(of(*one), 0, of(*other), "pair");
}

void
zsock_destroy_checked(zsock_t **self, const char *file, size_t line)
{
    struct sim_socket *socket = of(*self);

    (void) file, (void) line;
    *self = NULL;
    if (!socket)
        return;
    wires_leave(socket, true);
    LL_DELETE(sockets, socket);
    if (socket->reading)
        packet_free(socket->reading);
    free(socket);
}

void
sim_network_end(unsigned machine, bool notifies_peer)
{
    struct sim_socket *socket;

    LL_FOREACH(sockets, socket)
    {
        if (socket->machine == machine)
            wires_leave(socket, notifies_peer);
    }
}

int
zsock_bind(zsock_t *self, const char *format, ...)
{
    struct sim_socket *socket = of(self);
    char *endpoint = socket->endpoints[0];
    va_list args;

    while (*endpoint)
        endpoint += ENDPOINT_BYTES;
    va_start(args, format);
    vsnprintf(endpoint, ENDPOINT_BYTES, format, args);
    va_end(args);
    wires_meet(socket, endpoint);
    return 0;
}

int
zsock_unbind(zsock_t *self, const char *format, ...)
{
    (void) format;
    *of(self)->endpoints[0] = '\0';
    return 0;
}

static struct sim_socket *
who_is_bound(const char *endpoint)
{
    struct sim_socket *socket;

    LL_FOREACH(sockets, socket)
    {
        for (int i = 0; i < ENDPOINTS_MAX; i++)
            if (strcmp(socket->endpoints[i], endpoint) == 0)
                return socket;
    }
    return NULL;
}

int
zsock_connect(zsock_t *self, const char *format, ...)
{
    char endpoint[ENDPOINT_BYTES];
    va_list args;

    va_start(args, format);
    vsnprintf(endpoint, sizeof endpoint, format, args);
    va_end(args);
    wire_new(of(self), sim_machine(), who_is_bound(endpoint), endpoint);
    return 0;
}

/* ---- sending --------------------------------------------------------------------------------- */

/* Find a peer by its id at a ROUTER. */
static struct wire *
find_peer(const struct sim_socket *socket, const zmq_msg_t *name)
{
    uint32_t peer = 0;

    if (zmq_msg_size(name) == sizeof peer)
        memcpy(&peer, zmq_msg_data((zmq_msg_t *) (uintptr_t) name), sizeof peer);
    return wire_of_peer(socket, peer);
}

static void
post_mail(const struct sim_socket *socket, struct packet *packet)
{
    struct envelope *envelope = envelope_open(
        (struct view){ zmq_msg_data(&packet->frames[0]), zmq_msg_size(&packet->frames[0]) },
        view_of(""), NULL);

    struct body body;

    body_init(&body);
    if (packet->count > 1)
        zmq_msg_move(&body.frame, &packet->frames[1]);
    sim_post(sim_mailbox(socket->mailbox), view_of(socket->machine > 0 ? "worker" : "hub"), false,
        envelope_message(envelope), &body);
    envelope_close(&envelope);
    packet_free(packet);
}

static int
send_frame(struct sim_socket *socket, zmq_msg_t *frame, int flags)
{
    const int length = (int) zmq_msg_size(frame);
    struct packet *packet = socket->writing;

    if (!packet && !*socket->mailbox) {
        socket->target = socket->type == ZMQ_ROUTER ? find_peer(socket, frame) : wire_of(socket);
        if (!socket->target) {
            errno = EHOSTUNREACH;
            return -1;
        }
    }
    if (!packet)
        packet = socket->writing = memory_new(sizeof *packet);
    zmq_msg_init(&packet->frames[packet->count]);
    zmq_msg_move(&packet->frames[packet->count++], frame);
    if (flags & ZMQ_SNDMORE)
        return length;
    socket->writing = NULL;
    packet->read = socket->type == ZMQ_ROUTER; /* skip the frame with the peer's id */
    if (*socket->mailbox)
        post_mail(socket, packet);
    else
        wire_post(socket->target, socket->target->end[0] == socket, packet);
    return length;
}

int
zmq_msg_send(zmq_msg_t *frame, void *socket, int flags)
{
    return send_frame(socket, frame, flags);
}

int
zmq_send(void *socket, const void *bytes, size_t length, int flags)
{
    zmq_msg_t frame;
    int sent;

    zmq_msg_init_size(&frame, length);
    memcpy(zmq_msg_data(&frame), bytes, length);
    sent = send_frame(socket, &frame, flags);
    zmq_msg_close(&frame);
    return sent;
}

/* ---- receiving ------------------------------------------------------------------------------- */

uint64_t
sim_socket_due_ns(const struct sim_socket *socket)
{
    return socket->inbox ? sim_mail_due_ns(socket->inbox) : wires_due_ns(socket);
}

static struct packet *
take_mail(struct sim_socket *socket)
{
    struct envelope *envelope = sim_mail_take(socket->inbox);
    struct bytes packed = { NULL, 0, 0 };
    struct packet *packet;
    struct body header;

    if (!envelope)
        return NULL;
    message_append(envelope_message(envelope), &packed);
    body_take(&header, &packed);
    packet = memory_new(sizeof *packet);
    packet->count = body_view(envelope_body(envelope)).length > 0 ? 2 : 1;
    for (int i = 0; i < (int) packet->count; i++) {
        zmq_msg_init(&packet->frames[i]);
        zmq_msg_move(&packet->frames[i], i == 0 ? &header.frame : &envelope_body(envelope)->frame);
    }
    envelope_close(&envelope);
    return packet;
}

int
zmq_msg_recv(zmq_msg_t *frame, void *from, int flags)
{
    struct sim_socket *socket = from;
    struct packet *packet = socket->reading ? socket->reading
        : socket->inbox                     ? take_mail(socket)
                                            : wires_take(socket);
    const bool is_first = packet && !socket->reading;

    (void) flags;
    if (!packet) {
        errno = EAGAIN;
        return -1;
    }
    socket->reading = packet;
    has_more = true;
    if (is_first && socket->type == ZMQ_ROUTER) {
        zmq_msg_close(frame);
        zmq_msg_init_size(frame, sizeof packet->peer);
        memcpy(zmq_msg_data(frame), &packet->peer, sizeof packet->peer);
        return sizeof packet->peer;
    }
    zmq_msg_move(frame, &packet->frames[packet->read++]);
    has_more = packet->read < packet->count;
    if (!has_more) {
        socket->reading = NULL;
        packet_free(packet);
    }
    return (int) zmq_msg_size(frame);
}

/* Answer for the last received frame.  Callers never ask about other frames. */
int
zmq_msg_more(const zmq_msg_t *frame)
{
    (void) frame;
    return has_more;
}

int
zmq_msg_get(const zmq_msg_t *frame, int property)
{
    (void) frame, (void) property;
    return -1;
}

/* Every simulated peer has completed its handshake, and has no key. */
const char *
zmq_msg_gets(const zmq_msg_t *frame, const char *property)
{
    (void) frame;
    return strcmp(property, "Peer-Address") == 0 ? "192.0.2.1" : NULL;
}

/* ---- waiting --------------------------------------------------------------------------------- */

static uint64_t
until_ns(long timeout_ms)
{
    return timeout_ms < 0 ? UINT64_MAX : sim_now_ns() + (uint64_t) timeout_ms * 1000000;
}

static bool
has_something(const struct sim_socket *socket)
{
    return sim_socket_due_ns(socket) <= sim_now_ns();
}

static struct sim_socket *
find_socket(int fd)
{
    struct sim_socket *socket;

    LL_SEARCH_SCALAR(sockets, socket, number, fd - FD_FIRST);
    return socket;
}

int
zmq_poll(zmq_pollitem_t *items, int count, long timeout_ms)
{
    struct sim_wait wait = { .until_ns = until_ns(timeout_ms) };
    int ready = 0;

    for (int i = 0; i < count; i++) {
        wait.on[wait.count] = items[i].socket ? items[i].socket : find_socket(items[i].fd);
        wait.count += wait.on[wait.count] != NULL;
    }
    sim_wait(&wait);
    for (int i = 0; i < count; i++) {
        const struct sim_socket *socket =
            items[i].socket ? items[i].socket : find_socket(items[i].fd);

        items[i].revents = socket && has_something(socket) ? ZMQ_POLLIN : 0;
        ready += items[i].revents != 0;
    }
    return ready;
}

void
sim_wait_fill(struct sim_wait *wait, struct pollfd *fds, int count, int timeout_ms)
{
    wait->count = wait->time_count = 0;
    wait->until_ns = until_ns(timeout_ms);
    for (int i = 0; i < count; i++) {
        struct sim_socket *socket = find_socket(fds[i].fd);
        const uint64_t *set_ns = sim_wakeup_time(fds[i].fd);

        assert(!set_ns || wait->time_count < TIMES_MAX);
        if (socket)
            wait->on[wait->count++] = socket;
        if (set_ns)
            wait->times[wait->time_count++] = set_ns;
    }
}

/* Wait for simulated sockets and wakeups.  Other descriptors are never ready. */
int
poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    struct sim_wait wait;
    int ready = 0;

    sim_wait_fill(&wait, fds, (int) count, timeout_ms);
    sim_wait(&wait);
    for (nfds_t i = 0; i < count; i++) {
        const struct sim_socket *socket = find_socket(fds[i].fd);
        const uint64_t *set_ns = sim_wakeup_time(fds[i].fd);

        fds[i].revents =
            (socket && has_something(socket)) || (set_ns && *set_ns <= sim_now_ns()) ? POLLIN : 0;
        ready += fds[i].revents != 0;
    }
    return ready;
}

/* The compiler uses this variant of poll() when the length of the array is known. */
int __poll_chk(struct pollfd *, nfds_t, int timeout_ms, size_t capacity);

int
__poll_chk(struct pollfd *fds, nfds_t count, int timeout_ms, size_t capacity)
{
    (void) capacity;
    return poll(fds, count, timeout_ms);
}

/* ---- other functions ------------------------------------------------------------------------- */

void *
zsock_resolve(void *self)
{
    return self;
}

SOCKET
zsock_fd(void *self)
{
    return FD_FIRST + of(self)->number;
}

/* Do nothing.  No caller waits for the start signal of a thread. */
int
zsock_signal(void *self, byte status)
{
    (void) self, (void) status;
    return 0;
}

int
zmq_setsockopt(void *socket, int option, const void *value, size_t length)
{
    (void) socket, (void) option, (void) value, (void) length;
    return 0;
}

#define SETTING(name)                \
    void name(void *self, int value) \
    {                                \
        (void) self, (void) value;   \
    }

SETTING(zsock_set_sndhwm)
SETTING(zsock_set_rcvhwm)
SETTING(zsock_set_linger)
SETTING(zsock_set_maxmsgsize)
SETTING(zsock_set_handshake_ivl)
SETTING(zsock_set_router_mandatory)
SETTING(zsock_set_ipv6)

/* ---- outlets to actors ----------------------------------------------------------------------- */

void
outlet_open(struct outlet *outlet, const char *name)
{
    *outlet = (struct outlet){ .socket = zsock_new(ZMQ_PUSH) };
    snprintf(of(outlet->socket)->mailbox, SIM_NAME_BYTES, "%s", name);
}

void
outlet_close(struct outlet *outlet)
{
    zsock_destroy(&outlet->socket);
}

zsock_t *
mailbox_open(const char *name)
{
    zsock_t *socket = zsock_new(ZMQ_PULL);

    of(socket)->inbox = sim_mailbox(name);
    sim_mailbox_open(of(socket)->inbox);
    return socket;
}

void
mailbox_close(zsock_t **socket)
{
    if (*socket)
        sim_mailbox_close(of(*socket)->inbox);
    zsock_destroy(socket);
}
