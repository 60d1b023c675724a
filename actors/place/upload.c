#include "actors/place/upload.h"

#include "actors/runtime/held.h"

static void
wake(struct upload *self)
{
    self->has_news = true;
    fiber_wake_later(self->place.fiber);
}

static void
on_ended(struct change *change, enum outcome outcome, const struct report *report)
{
    struct upload *self = (struct upload *) change;

    self->is_running = false;
    self->outcome = outcome;
    if (outcome != DONE)
        self->report = *report;
    wake(self);
}

static void
on_consumed(struct change *change, size_t bytes)
{
    struct upload *self = (struct upload *) change;

    held_consume(&self->held, bytes);
    wake(self);
}

static void
await_news(struct upload *self)
{
    self->has_news = false;
    if (!fiber_wait(self->place.fiber, &self->has_news))
        self->is_running = false;
}

void
upload_start(struct upload *self, struct blocking place)
{
    self->place = place;
    self->change.ended = on_ended;
    self->change.consumed = on_consumed;
    self->outcome = RETRY;
    self->report = (struct report){ CAUSE_BUSY, "the place was closed" };
    self->is_running = !fiber_is_cancelled(place.fiber);
    if (self->is_running)
        place.kind->begin(place.backend, &self->change);
}

bool
upload_write(struct upload *self, struct body *take)
{
    while (self->is_running && self->held)
        await_news(self);
    if (self->is_running && body_view(take).length > 0) {
        const struct view bytes = held_add(&self->held, take);

        self->written += bytes.length;
        self->place.kind->write(self->place.backend, &self->change, bytes.at, bytes.length);
    }
    body_clear(take);
    return self->is_running && self->written < self->change.size;
}

void
upload_cancel(struct upload *self)
{
    if (!self->is_running || self->written == self->change.size)
        return;
    self->place.kind->cancel(self->place.backend, &self->change);
    self->is_running = false;
}

enum outcome
upload_end(struct upload *self, enum outcome source, struct report *report)
{
    if (self->is_running && source == DONE && self->change.size == SIZE_UNKNOWN)
        self->place.kind->finish(self->place.backend, &self->change);
    else
        upload_cancel(self);
    while (self->is_running)
        await_news(self);
    held_drop(&self->held);
    if (source == DONE && self->outcome != DONE)
        *report = self->report;
    return source == DONE ? self->outcome : source;
}
