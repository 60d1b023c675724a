#include "actors/runtime/durations.h"

#include "transport/message.h"

#include <stdio.h>

static const struct {
    uint64_t ns;
    const char *seconds;
} bounds[DURATION_BUCKETS] = {
    { 250000, "0.00025" },
    { 1000000, "0.001" },
    { 2500000, "0.0025" },
    { 10000000, "0.01" },
    { 25000000, "0.025" },
    { 100000000, "0.1" },
    { 250000000, "0.25" },
    { 1000000000, "1" },
    { 2500000000, "2.5" },
    { 10000000000, "10" },
    { 60000000000, "60" },
    { UINT64_MAX, "+Inf" },
};

void
durations_add(struct durations *self, uint64_t took_ns)
{
    size_t i = 0;

    while (took_ns > bounds[i].ns)
        i++;
    self->buckets[i]++;
    self->count++;
    self->sum_ns += took_ns;
}

void
counter_pack(struct bytes *into, const char *name, const char *subject, const char *label,
    uint64_t value)
{
    const struct message counter = {
        .tag = COUNTER,
        .counter = { view_of(name), view_of(subject), view_of(label), value },
    };
    char packed[128];

    bytes_add(into, (struct view){ packed, message_pack(&counter, packed, sizeof packed) });
}

void
durations_pack(const struct durations *self, const char *name, const char *subject,
    struct bytes *into)
{
    uint64_t within = 0;
    char full[32];

    snprintf(full, sizeof full, "%ss_within", name);
    for (size_t i = 0; i < DURATION_BUCKETS; i++) {
        within += self->buckets[i];
        counter_pack(into, full, subject, bounds[i].seconds, within);
    }
    snprintf(full, sizeof full, "%s_ns", name);
    counter_pack(into, full, subject, "", self->sum_ns);
    snprintf(full, sizeof full, "%ss", name);
    counter_pack(into, full, subject, "", self->count);
}
