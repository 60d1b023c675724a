#include "gateway/monitor/samples.h"

#include <stdbool.h>

void
samples_add(struct samples *self, const struct sample *sample)
{
    self->at[self->count++ % SAMPLE_COUNT] = *sample;
}

void
samples_repeat(struct samples *self, uint64_t until_ms)
{
    struct sample sample;

    if (self->count == 0)
        return;
    sample = *samples_back(self, 0);
    if (sample.at_ms + SAMPLE_COUNT * SAMPLE_MS < until_ms)
        sample.at_ms = until_ms - SAMPLE_COUNT * SAMPLE_MS;
    while ((sample.at_ms += SAMPLE_MS) <= until_ms)
        samples_add(self, &sample);
}

const struct sample *
samples_back(const struct samples *self, size_t steps)
{
    if (steps >= self->count || steps >= SAMPLE_COUNT)
        return NULL;
    return &self->at[(self->count - 1 - steps) % SAMPLE_COUNT];
}

static bool
has_larger_backlog(const struct sample *one, const struct sample *other)
{
    return one->pending_bytes > other->pending_bytes ||
        (one->pending_bytes == other->pending_bytes && one->pending > other->pending);
}

/*
 * Return the remaining time, at the speed since the largest backlog.  Bytes are more exact than
 * changes.
 */
static double
remaining_seconds(const struct sample *peak, const struct sample *now, double seconds)
{
    const bool has_bytes = peak->pending_bytes > now->pending_bytes && now->pending_bytes > 0;
    const double left = (double) (has_bytes ? now->pending_bytes : now->pending);
    const double begun = (double) (has_bytes ? peak->pending_bytes : peak->pending);

    if (now->pending == 0)
        return 0;
    return begun > left ? left * seconds / (begun - left) : -1;
}

struct rate
samples_rate(const struct samples *self)
{
    const struct sample *now = samples_back(self, 0), *first = now, *peak = now, *sample;
    struct rate rate = { 0, 0, -1 };
    double seconds;

    for (size_t i = 1; i <= RATE_SAMPLES && (sample = samples_back(self, i)); i++) {
        first = sample;
        if (has_larger_backlog(sample, peak))
            peak = sample;
    }
    if (first == now)
        return rate;
    if (now->applied > first->applied)
        rate.changes_per_s =
            (double) (now->applied - first->applied) * 1000 / (double) (now->at_ms - first->at_ms);
    seconds = (double) (now->at_ms - peak->at_ms) / 1000;
    if (peak->pending_bytes > now->pending_bytes)
        rate.bytes_per_s = (double) (peak->pending_bytes - now->pending_bytes) / seconds;
    rate.ends_in_s = remaining_seconds(peak, now, seconds);
    return rate;
}
