#include "actors/journal/core/ladder.h"

#include "actors/manifest/thinning.h"
#include "base/memory.h"
#include "transport/message.h"

#include <stdlib.h>

static uint64_t
period_ns(uint64_t age_ns)
{
    if (age_ns <= 2 * DAY_NS)
        return HOUR_NS;
    return age_ns <= 400 * DAY_NS ? DAY_NS : 8 * DAY_NS;
}

static bool
share_period(struct rung earlier, struct rung later, uint64_t now_ns)
{
    const uint64_t period = period_ns(now_ns - later.use_ns);

    return earlier.use_ns / period == later.use_ns / period;
}

static void
thin(struct ladder *self, uint64_t now_ns)
{
    size_t kept = 0;

    for (size_t i = 0; i < self->count; i++)
        if (i + 1 == self->count || !share_period(self->rungs[i], self->rungs[i + 1], now_ns))
            self->rungs[kept++] = self->rungs[i];
    self->count = kept;
}

static void
append(struct ladder *self, struct rung rung)
{
    self->rungs = memory_resize(self->rungs, (self->count + 1) * sizeof *self->rungs);
    self->rungs[self->count++] = rung;
}

void
ladder_note(struct ladder *self, uint64_t use_ns, uint64_t position)
{
    struct rung *top = self->count > 0 ? &self->rungs[self->count - 1] : nullptr;
    const struct rung rung = { use_ns, position };

    if (position <= (top ? top->position : 0))
        return;
    if (top && share_period(*top, rung, use_ns)) {
        *top = rung;
        return;
    }
    append(self, rung);
    thin(self, use_ns);
}

uint64_t
ladder_find(const struct ladder *self, uint64_t use_ns, uint64_t days)
{
    for (size_t i = self->count; i > 0; i--) {
        const struct rung rung = self->rungs[i - 1];

        if (rung.use_ns <= use_ns && (use_ns - rung.use_ns) / DAY_NS >= days)
            return rung.position;
    }
    return 0;
}

void
ladder_pack(const struct ladder *self, struct bytes *into)
{
    for (size_t i = 0; i < self->count; i++)
        message_append(&(struct message){ .tag = RUNG,
                           .rung = { self->rungs[i].use_ns, self->rungs[i].position } },
            into);
}

struct ladder
ladder_unpack(struct view messages)
{
    struct ladder self = {};
    struct message message;

    while (messages.length > 0 && message_next(&messages, &message))
        if (message.tag == RUNG)
            append(&self, (struct rung){ message.rung.use_ns, message.rung.position });
    return self;
}

void
ladder_fini(struct ladder *self)
{
    free(self->rungs);
    *self = (struct ladder){};
}
