#include "transport/tcp_meter.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

enum { HEARTBEATS_BYTES = 1024 }; /* the kernel of a peer that hangs still acknowledges those */

/* Return the number that the kernel has given to the socket, and never gives again; or 0. */
static uint64_t
cookie_of(int connection)
{
    uint64_t cookie = 0;
    socklen_t length = sizeof cookie;

    return getsockopt(connection, SOL_SOCKET, SO_COOKIE, &cookie, &length) == 0 ? cookie : 0;
}

void
tcp_meter_begin(struct tcp_meter *self, int connection)
{
    *self = (struct tcp_meter){ .connection = connection, .cookie = cookie_of(connection) };
}

void
tcp_meter_note_message(struct tcp_meter *self)
{
    self->has_message = true;
}

struct tcp_reading
tcp_meter_read(struct tcp_meter *self)
{
    const struct tcp_meter last = *self;
    struct tcp_info info = { 0 };
    socklen_t length = sizeof info;

    if (self->cookie == 0 ||
        getsockopt(self->connection, IPPROTO_TCP, TCP_INFO, &info, &length) != 0 ||
        cookie_of(self->connection) != self->cookie)
        return (struct tcp_reading){ .is_receiving = false };
    self->segments_received = info.tcpi_data_segs_in;
    self->bytes_acknowledged = info.tcpi_bytes_acked;
    self->has_message = false;
    return (struct tcp_reading){
        .is_receiving = !last.has_message && self->segments_received != last.segments_received,
        .is_sending = !last.has_message &&
            self->bytes_acknowledged > last.bytes_acknowledged + HEARTBEATS_BYTES,
        .delay_ms = (info.tcpi_rtt + UINT64_C(4) * info.tcpi_rttvar) / 1000, /* as in RFC 6298 */
    };
}

void
tcp_meter_disconnect(const struct tcp_meter *self)
{
    if (self->cookie != 0 && cookie_of(self->connection) == self->cookie)
        shutdown(self->connection, SHUT_RDWR);
}
