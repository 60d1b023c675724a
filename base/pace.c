#include "base/pace.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/rate.h"
#include "base/system/thread.h"

#include <stdlib.h>

struct pace {
    struct mutex mutex;
    struct rate rate;
};

struct pace *
pace_new(void)
{
    struct pace *self = memory_new(sizeof *self);

    mutex_init(&self->mutex);
    return self;
}

void
pace_free(struct pace **self)
{
    free(*self);
    *self = NULL;
}

void
pace_set(struct pace *self, uint64_t bytes_per_s)
{
    mutex_lock(&self->mutex);
    rate_set(&self->rate, bytes_per_s);
    mutex_unlock(&self->mutex);
}

uint64_t
pace_bytes_per_s(struct pace *self)
{
    uint64_t bytes_per_s;

    if (!self)
        return 0;
    mutex_lock(&self->mutex);
    bytes_per_s = self->rate.bytes_per_s;
    mutex_unlock(&self->mutex);
    return bytes_per_s;
}

uint64_t
pace_reserve(struct pace *self, size_t bytes)
{
    uint64_t turn_ms;

    if (!self)
        return 0;
    mutex_lock(&self->mutex);
    turn_ms = rate_due_ms(&self->rate);
    rate_charge(&self->rate, bytes, clock_ms());
    mutex_unlock(&self->mutex);
    return turn_ms;
}
