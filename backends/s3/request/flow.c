#include "backends/s3/request/flow.h"

#include "base/clock.h"

#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/param.h>

enum {
    RECENT_MS = 1000, /* more than any round trip on an idle line, even by satellite */
    PACKETS_MIN = 3,  /* a peer delays its acknowledgement for fewer than two, of up to 64 KiB */
    FIRST_BYTES = 16 << 10, /* about TCP's initial window */
    QUEUE_MS = 500,         /* a longer round trip has probably been through a queue */
    FAST_BYTES = 2 << 20,   /* in a second: such a connection soon empties any queue */
    WINDOW_MAX_BYTES = 1 << 29,
};

void
flow_fini(struct flow *self)
{
    bytes_free(&self->sockets);
}

/* ---- the socket ----------------------------------------------------------------------------- */

static int *
first_socket(const struct flow *self)
{
    return (void *) self->sockets.at;
}

static size_t
socket_count(const struct flow *self)
{
    return self->sockets.length / sizeof(int);
}

void
flow_add_socket(struct flow *self, int fd)
{
    bytes_add(&self->sockets, (struct view){ (const char *) &fd, sizeof fd });
}

void
flow_remove_socket(struct flow *self, int fd)
{
    int *sockets = first_socket(self);

    for (size_t i = 0; i < socket_count(self); i++)
        if (sockets[i] == fd) {
            sockets[i] = sockets[socket_count(self) - 1];
            self->sockets.length -= sizeof fd;
        }
    if (self->socket == fd)
        self->socket = -1;
}

static int
local_port_of(int fd)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address = { .v6 = { 0 } };

    if (getsockname(fd, &address.any, &(socklen_t){ sizeof address }) != 0)
        return -1;
    return ntohs(address.any.sa_family == AF_INET6 ? address.v6.sin6_port : address.v4.sin_port);
}

void
flow_begin(struct flow *self, int local_port)
{
    const int *sockets = first_socket(self);

    self->acknowledged = self->unacknowledged = 0;
    self->began_ms = clock_ms();
    self->socket = -1;
    for (size_t i = 0; i < socket_count(self); i++)
        if (socket_count(self) == 1 || local_port_of(sockets[i]) == local_port)
            self->socket = sockets[i];
}

/* ---- the counts ----------------------------------------------------------------------------- */

static void
add_recent(struct recent_bytes *recent, size_t bytes)
{
    const uint64_t now_ms = clock_ms(), passed_ms = MIN(now_ms - recent->updated_ms, RECENT_MS);

    recent->bytes = recent->bytes - recent->bytes * passed_ms / RECENT_MS + bytes;
    recent->updated_ms = now_ms;
}

/*
 * Return the bytes that may be in flight in one direction. Acknowledgements come in bursts, so after
 * a long round trip the recent bytes may be those of that whole time. And the extra packets of all
 * connections add to the queue, so there are fewer once a queue exists.
 */
static size_t
allowance(const struct flow *self, const struct recent_bytes *recent)
{
    struct tcp_info tcp = { .tcpi_rtt = 0 };
    size_t round_trip_ms, extra_bytes;

    getsockopt(self->socket, IPPROTO_TCP, TCP_INFO, &tcp, &(socklen_t){ sizeof tcp });
    round_trip_ms = (recent == &self->sent ? tcp.tcpi_rtt : tcp.tcpi_rcv_rtt) / 1000;
    extra_bytes = round_trip_ms < QUEUE_MS ? FIRST_BYTES : FLOW_MIN_BYTES;
    return recent->bytes * RECENT_MS / MAX(RECENT_MS, round_trip_ms) +
        MAX(extra_bytes, PACKETS_MIN * (size_t) tcp.tcpi_snd_mss);
}

void
flow_observe(struct flow *self, size_t handed_bytes)
{
    const size_t before = self->acknowledged;
    int queued = 0;

    if (self->socket >= 0)
        ioctl(self->socket, SIOCOUTQ, &queued);
    self->unacknowledged = (size_t) queued;
    if (handed_bytes > before + self->unacknowledged)
        self->acknowledged = handed_bytes - self->unacknowledged;
    add_recent(&self->sent, self->acknowledged - before);
}

size_t
flow_room(const struct flow *self)
{
    const size_t allowed = allowance(self, &self->sent);

    return allowed >= self->unacknowledged + FLOW_MIN_BYTES / 2 ? allowed - self->unacknowledged
                                                                : 0;
}

/*
 * The kernel tunes the window well on a fast line, so we interfere only with a slow one. We then
 * set the limit again and again, because that tuning overwrites it.
 */
void
flow_receive(struct flow *self, size_t bytes)
{
    int window_bytes;

    add_recent(&self->received, bytes);
    if (!self->is_clamped &&
        (self->received.bytes >= FAST_BYTES || clock_ms() < self->began_ms + RECENT_MS))
        return;
    self->is_clamped = self->received.bytes < FAST_BYTES;
    window_bytes = self->is_clamped ? (int) allowance(self, &self->received) : WINDOW_MAX_BYTES;
    setsockopt(self->socket, IPPROTO_TCP, TCP_WINDOW_CLAMP, &window_bytes, sizeof window_bytes);
}
