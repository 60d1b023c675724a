#ifndef TRANSPORT_CREDIT_H
#define TRANSPORT_CREDIT_H

/*
 * credit - flow control: the number of bytes in transit to a peer.
 *
 * The window is large enough for a busy link, and small enough for short waits in the queue:
 *
 *     window = 1.5 × rate × round trip, and the bytes of 50 ms
 *
 * Rate and round trip are measured in rounds. A round lasts from sending some bytes until the peer
 * confirms them. The method is similar to BBR for TCP (Cardwell et al., "BBR: Congestion-Based
 * Congestion Control", 2016): the best recent rate, and the shortest round trip. The shortest round
 * trip can only be measured on an idle link. So after some time, the window becomes small for a
 * round.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    CREDIT_FIRST = 512 << 10, /* before the first measurement */
    CREDIT_LEAST = 64 << 10,
    CREDIT_MOST = 32 << 20, /* the memory for a peer */
};

/* Starts zeroed. */
struct credit {
    uint64_t sent, taken; /* bytes since the start */
    uint64_t rate;        /* bytes a second; 0: unknown */
    uint64_t trip_ns;     /* shortest round trip */
    uint64_t trip_seen_ns;
    bool is_settled; /* the rate no longer grows quickly from round to round */
    bool is_low;     /* a small window, to measure the round trip */
    struct round {
        uint64_t until; /* the round ends when the peer has taken these bytes; 0: no round */
        uint64_t taken, began_ns;
        bool was_full; /* the window was too small for the sender */
    } round;
};

size_t credit_window(const struct credit *);
/* True if more bytes may be sent. Call this function only with more bytes to send. */
bool credit_has_room(struct credit *);
void credit_send(struct credit *, size_t bytes, uint64_t now_ns);
void credit_take(struct credit *, size_t bytes, uint64_t now_ns);
/* For lost bytes without a confirmation. */
void credit_drop(struct credit *, size_t bytes);

#endif
