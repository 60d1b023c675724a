#ifndef BASE_RATE_H
#define BASE_RATE_H

/*
 * rate - a token bucket that limits bytes a second.
 *
 * The caller sends when rate_due_ms() has come, and then calls rate_charge(). A piece of any size
 * may go, and the next piece waits longer. Idle time gives a credit of at most RATE_BURST_MS. A
 * zeroed struct has no limit. Times are clock_ms().
 */

#include <stdint.h>

constexpr double RATE_BURST_MS = 100;

struct rate {
    uint64_t bytes_per_s; /* 0: no limit */
    double paid_ms;       /* the time at which all charged bytes are within the rate */
};

static inline uint64_t
rate_due_ms(const struct rate *self)
{
    return self->bytes_per_s > 0 ? (uint64_t) self->paid_ms : 0;
}

static inline void
rate_charge(struct rate *self, uint64_t bytes, uint64_t now_ms)
{
    if (self->bytes_per_s == 0)
        return;
    if (self->paid_ms < (double) now_ms - RATE_BURST_MS)
        self->paid_ms = (double) now_ms - RATE_BURST_MS;
    self->paid_ms += 1000 * (double) bytes / (double) self->bytes_per_s;
}

/* Take back the charge for bytes that were never sent. */
static inline void
rate_refund(struct rate *self, uint64_t bytes)
{
    if (self->bytes_per_s > 0)
        self->paid_ms -= 1000 * (double) bytes / (double) self->bytes_per_s;
    if (self->paid_ms < 0)
        self->paid_ms = 0;
}

/* Change the rate, and forget the debt of the old rate. */
static inline void
rate_set(struct rate *self, uint64_t bytes_per_s)
{
    if (bytes_per_s != self->bytes_per_s)
        *self = (struct rate){ .bytes_per_s = bytes_per_s };
}

#endif
