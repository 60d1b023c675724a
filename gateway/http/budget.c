#include "gateway/http/budget.h"

#include "gateway/http/jobs.h"

enum { TIGHT_DIVISOR = 8 };

void
budgets_init(struct budget *readers, struct budget *guests, size_t connections_max)
{
    *readers = (struct budget){ .jobs = jobs_new(READERS_THREADS),
        .max = { connections_max / 2, READERS_BYTES } };
    *guests = (struct budget){ .parent = readers,
        .jobs = jobs_new(READERS_THREADS / 2),
        .max = { connections_max / 4, READERS_BYTES / 2 } };
}

bool
budget_take(struct budget *self, enum resource resource, size_t amount)
{
    if (!self)
        return true;
    if (atomic_fetch_add(&self->used[resource], amount) + amount <= self->max[resource] &&
        budget_take(self->parent, resource, amount))
        return true;
    self->used[resource] -= amount;
    return false;
}

void
budget_return(struct budget *self, enum resource resource, size_t amount)
{
    for (; self; self = self->parent)
        self->used[resource] -= amount;
}

bool
budget_is_tight(const struct budget *self)
{
    return self && self->used[ANSWER_BYTES] >= self->max[ANSWER_BYTES] / TIGHT_DIVISOR;
}
