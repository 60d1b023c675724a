#include "transport/credit.h"

enum { JITTER_MS = 50 };

static const uint64_t second_ns = 1000000000, trip_lasts_ns = 30 * second_ns;

size_t
credit_window(const struct credit *self)
{
    const uint64_t on_its_way = (uint64_t) ((double) self->rate * (double) self->trip_ns / 1e9);
    uint64_t window;

    if (self->rate == 0)
        return CREDIT_FIRST;
    if (self->is_low)
        return CREDIT_LEAST;
    window = (self->is_settled ? 3 : 8) * on_its_way / 2 + self->rate * JITTER_MS / 1000;
    if (window > CREDIT_MOST)
        return CREDIT_MOST;
    return window < CREDIT_LEAST ? CREDIT_LEAST : (size_t) window;
}

bool
credit_has_room(struct credit *self)
{
    if (self->sent - self->taken < credit_window(self))
        return true;
    self->round.was_full = true;
    return false;
}

void
credit_send(struct credit *self, size_t bytes, uint64_t now_ns)
{
    self->sent += bytes;
    if (self->round.until == 0)
        self->round = (struct round){ self->sent, self->taken, now_ns, false };
}

/*
 * A round that did not fill the window cannot prove a lower rate, and a short round proves little:
 * the peer may have been busy for a moment.
 */
static void
note_rate(struct credit *self, uint64_t rate, uint64_t trip_ns)
{
    const uint64_t least = trip_ns < second_ns ? self->rate / 4 * 3 : 1;

    if (self->round.was_full && rate < self->rate + self->rate / 4)
        self->is_settled = true;
    if (rate > self->rate && (self->rate > 0 || self->round.was_full))
        self->rate = rate;
    else if (self->round.was_full && !self->is_low)
        self->rate = rate > least ? rate : least;
}

static void
note_trip(struct credit *self, uint64_t trip_ns, uint64_t now_ns)
{
    if (self->trip_ns == 0 || trip_ns <= self->trip_ns || self->is_low) {
        self->trip_ns = trip_ns;
        self->trip_seen_ns = now_ns;
        self->is_low = false;
    } else {
        self->is_low = now_ns > self->trip_seen_ns + trip_lasts_ns;
    }
}

void
credit_take(struct credit *self, size_t bytes, uint64_t now_ns)
{
    const struct round *round = &self->round;
    uint64_t trip_ns;

    self->taken += bytes;
    if (round->until == 0 || self->taken < round->until)
        return;
    trip_ns = now_ns > round->began_ns ? now_ns - round->began_ns : 1;
    note_rate(self, (self->taken - round->taken) * second_ns / trip_ns, trip_ns);
    note_trip(self, trip_ns, now_ns);
    self->round.until = 0;
}

void
credit_drop(struct credit *self, size_t bytes)
{
    self->taken += bytes;
    self->round.until = 0;
}
