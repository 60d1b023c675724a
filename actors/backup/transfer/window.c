#include "actors/backup/transfer/window.h"

#include <sys/param.h>

enum { GROWTH_MAX = 4 }; /* a short burst may pass faster than the link's rate */

uint64_t
window_size(const struct window *self, uint64_t most_bytes)
{
    return MIN(MAX(self->bytes, WINDOW_MIN_BYTES), most_bytes);
}

void
window_note_credit(struct window *self, uint64_t ticket, uint64_t earlier_bytes, uint64_t now_ms)
{
    if (self->sample.ticket != 0)
        return;
    self->sample.ticket = ticket;
    self->sample.began_ms = now_ms;
    self->sample.left_bytes = earlier_bytes + 1;
    self->sample.arrived_bytes = 0;
}

static void
resize(struct window *self, uint64_t arrived_bytes, uint64_t took_ms)
{
    uint64_t allowed_ms, fitting_bytes;

    if (self->round_trip_ms == 0 || took_ms < self->round_trip_ms)
        self->round_trip_ms = took_ms;
    allowed_ms = 2 * self->round_trip_ms + WINDOW_QUEUE_MS;
    fitting_bytes = MIN(arrived_bytes * allowed_ms / took_ms, GROWTH_MAX * arrived_bytes);
    self->bytes =
        took_ms > allowed_ms ? MIN(self->bytes, fitting_bytes) : MAX(self->bytes, fitting_bytes);
}

void
window_note_arrival(struct window *self, uint64_t ticket, uint64_t bytes, uint64_t now_ms)
{
    self->sample.arrived_bytes += bytes;
    if (ticket != self->sample.ticket)
        return;
    self->sample.left_bytes -= MIN(bytes, self->sample.left_bytes);
    if (self->sample.left_bytes > 0)
        return;
    self->sample.ticket = 0;
    resize(self, self->sample.arrived_bytes, MAX(now_ms - self->sample.began_ms, 1));
}

void
window_note_end(struct window *self, uint64_t ticket, uint64_t unused_bytes)
{
    self->sample.arrived_bytes += unused_bytes;
    if (ticket == self->sample.ticket)
        self->sample.ticket = 0;
}
