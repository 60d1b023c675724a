#include "actors/journal/feed/throttle.h"

#include <sys/param.h>

enum {
    PRICE = 3,
    RESERVE_BYTES = 1 << 20, /* of credit, so that a light load never waits */
    HALF_LIFE_MS = 200,      /* of the credit above the reserve */
    ROWS_MAX = 1024,         /* of one change: the move of a huge tree must not stop all clients */
    IDLE_MS = 1000,          /* changes wait this long for a standby that fetches nothing */
    UPLOAD_IDLE_MS = 10000,  /* large content waits longer: the standby may be syncing a file */
};

void
throttle_init(struct throttle *self, uint64_t now_ms)
{
    *self = (struct throttle){ .credit_bytes = RESERVE_BYTES, .fetched_ms = now_ms };
}

void
throttle_note_fetched(struct throttle *self, uint64_t fetched_bytes, uint64_t now_ms)
{
    if (fetched_bytes <= self->fetched_bytes)
        return;
    self->credit_bytes += (int64_t) (fetched_bytes - self->fetched_bytes);
    self->fetched_bytes = fetched_bytes;
    self->fetched_ms = now_ms;
}

void
throttle_charge(struct throttle *self, uint64_t rows, uint64_t bytes)
{
    self->credit_bytes -= (int64_t) (PRICE * (MIN(rows, ROWS_MAX) * THROTTLE_ROW_BYTES + bytes));
}

/* Unused credit expires. After hours of copying, it would otherwise put off the end for days. */
bool
throttle_review(struct throttle *self, uint64_t now_ms)
{
    if (self->credit_bytes > RESERVE_BYTES && now_ms >= self->aged_ms + HALF_LIFE_MS) {
        self->credit_bytes = MAX(self->credit_bytes / 2, RESERVE_BYTES);
        self->aged_ms = now_ms;
    }
    if (self->credit_bytes < 0 && now_ms >= self->fetched_ms + IDLE_MS)
        self->credit_bytes = RESERVE_BYTES;
    return self->credit_bytes < 0;
}

bool
throttle_prepay(struct throttle *self, uint64_t bytes, uint64_t *paid_bytes, uint64_t now_ms)
{
    const uint64_t instalment =
        MIN(PRICE * bytes - *paid_bytes, (uint64_t) MAX(self->credit_bytes, 0));

    self->credit_bytes -= (int64_t) instalment;
    *paid_bytes += instalment;
    return *paid_bytes == PRICE * bytes || now_ms >= self->fetched_ms + UPLOAD_IDLE_MS;
}
