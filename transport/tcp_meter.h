#ifndef TRANSPORT_TCP_METER_H
#define TRANSPORT_TCP_METER_H

/*
 * tcp_meter - tells a slow connection from a silent one.
 *
 * libzmq delivers only whole messages, and in order. On a slow line, a large message takes many
 * seconds, and every heartbeat waits behind it. So before we give up on a silent peer, we ask the
 * kernel whether bytes are still moving. Any connection other than TCP shows no progress.
 */

#include <stdbool.h>
#include <stdint.h>

/* Start with zeros. */
struct tcp_meter {
    int connection;  /* belongs to libzmq, which may close it at any time */
    uint64_t cookie; /* of that socket, since its descriptor may be reused; 0: no connection */
    uint64_t segments_received, bytes_acknowledged;
    bool has_message;
};

struct tcp_reading {
    bool is_receiving; /* data has arrived, perhaps out of order */
    bool is_sending;   /* the peer has acknowledged more bytes than a few heartbeats have */
    uint64_t delay_ms; /* a round trip takes at most about this long, with the queues on the way */
};

/* Watch the connection with this descriptor; -1: none. */
void tcp_meter_begin(struct tcp_meter *, int connection);
/* A whole message has arrived. Its bytes are no progress, because the caller judges the message. */
void tcp_meter_note_message(struct tcp_meter *);
/* Return the progress since the last call. There is none if a whole message has arrived since. */
struct tcp_reading tcp_meter_read(struct tcp_meter *);
/* Shut the connection down, unless it has ended. libzmq has no call for that. */
void tcp_meter_disconnect(const struct tcp_meter *);

#endif
