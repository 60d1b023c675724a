#include "tests/services/links/link.h"

#include "base/memory.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    QUEUE_BYTES = 64 << 10, /* every queue holds so many */
    HELD_BYTES = 128 << 20, /* a second of 1 Gbit/s */
};

constexpr double OVERTAKEN_MS = 10; /* the maximum extra delay of a reordered packet */
constexpr double NS_PER_MS = 1000 * 1000;

void
link_init(struct link *self, unsigned seed)
{
    *self = (struct link){ .chance = { 0, (unsigned short) seed, (unsigned short) (seed >> 16) } };
}

/* Set new conditions. Packets in transit keep their due time, so new packets may arrive first. */
void
link_change(struct link *self, const struct conditions *conditions)
{
    struct packet *packet;

    self->conditions = *conditions;
    self->idle_ns = 0;
    self->newest_ns = 0;
    while (conditions->is_cut && (packet = link_leave(self, UINT64_MAX)))
        free(packet);
}

bool
link_has_random_faults(const struct link *self)
{
    return self->conditions.loss > 0 || self->conditions.reorder > 0 ||
        self->conditions.duplicate > 0;
}

static uint64_t
sending_ns(const struct link *self, size_t size)
{
    const double rate_mbit = self->conditions.rate_mbit;

    return rate_mbit > 0 ? (uint64_t) ((double) size * 8 * 1000 / rate_mbit) : 0;
}

/* Reserve the time to send a packet. Return false if the queue is full. */
static bool
take_turn(struct link *self, size_t size, uint64_t now_ns)
{
    const uint64_t longest_ns =
        MAX(sending_ns(self, QUEUE_BYTES), (uint64_t) (self->conditions.queue_ms * NS_PER_MS));

    if (self->idle_ns < now_ns)
        self->idle_ns = now_ns;
    if (self->idle_ns - now_ns > longest_ns || self->held_bytes + size > HELD_BYTES)
        return false;
    self->idle_ns += sending_ns(self, size);
    return true;
}

/* Insert a packet by due time. The search starts at the end, where most packets belong. */
static void
hold(struct link *self, const void *bytes, size_t size, uint64_t due_ns)
{
    struct packet *packet = memory_resize(NULL, sizeof *packet + size);
    struct packet *before = self->packets ? self->packets->prev : NULL;

    packet->due_ns = due_ns;
    packet->size = size;
    memcpy(packet->bytes, bytes, size);
    while (before && before->due_ns > due_ns)
        before = before == self->packets ? NULL : before->prev;
    DL_APPEND_ELEM(self->packets, before, packet);
    self->held_bytes += size;
}

void
link_enter(struct link *self, const void *bytes, size_t size, uint64_t now_ns)
{
    const struct conditions *conditions = &self->conditions;
    /* Draw every random number for every packet, to keep the conditions independent. */
    const bool is_lost = erand48(self->chance) < conditions->loss;
    const bool is_double = erand48(self->chance) < conditions->duplicate;
    const bool is_overtaken = erand48(self->chance) < conditions->reorder;
    const double longer_ms = erand48(self->chance) * OVERTAKEN_MS;
    const double jitter_ms = (2 * erand48(self->chance) - 1) * conditions->jitter_ms;
    uint64_t due_ns;

    if (conditions->is_cut || is_lost || !take_turn(self, size, now_ns))
        return;
    due_ns = self->idle_ns + (uint64_t) (fmax(conditions->delay_ms + jitter_ms, 0) * NS_PER_MS);
    if (due_ns < self->newest_ns)
        due_ns = self->newest_ns;
    if (is_overtaken)
        due_ns += (uint64_t) (longer_ms * NS_PER_MS);
    else
        self->newest_ns = due_ns;
    for (int copies = is_double ? 2 : 1; copies > 0; copies--)
        hold(self, bytes, size, due_ns);
}

struct packet *
link_leave(struct link *self, uint64_t now_ns)
{
    struct packet *packet = self->packets;

    if (!packet || packet->due_ns > now_ns)
        return NULL;
    DL_DELETE(self->packets, packet);
    self->held_bytes -= packet->size;
    return packet;
}

uint64_t
link_due_ns(const struct link *self)
{
    return self->packets ? self->packets->due_ns : UINT64_MAX;
}
