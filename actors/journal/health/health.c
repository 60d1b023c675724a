#include "actors/journal/health/health_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>

void
journal_health_open(struct journal *self)
{
    self->health = memory_new(sizeof *self->health);
    self->health->replay_began_ns = clock_ns();
}

void
journal_health_close(struct journal *self)
{
    folders_close(self);
    assessments_free(self);
    free(self->health);
}

void
metrics_note_replayed(struct journal *self)
{
    self->health->replay_ns = clock_ns() - self->health->replay_began_ns;
}

void
metrics_note_checkpoint(struct journal *self, uint64_t duration_ns)
{
    durations_add(&self->health->checkpoint_times, duration_ns);
}
