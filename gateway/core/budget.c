#include "gateway/core/budget.h"

#include "gateway/core/jobs.h"

#include <assert.h>
#include <sys/param.h>

enum {
    TIGHT_DIVISOR = 8,
    THREADS_MIN = 2,
    THREADS_MAX = 64,
    HEAVY_THREADS = 2,
    CONNECTIONS_PER_THREAD = 16, /* a thread's session needs descriptors, too */
};

void
budgets_init(struct budget *readers, struct budget *guests, size_t connections_max)
{
    const size_t threads =
        MIN(MAX(connections_max / CONNECTIONS_PER_THREAD, THREADS_MIN), THREADS_MAX);

    *readers = (struct budget){ .jobs = jobs_new(threads),
        .heavy_jobs = jobs_new(HEAVY_THREADS),
        .waits_max = threads / 2,
        .max = { connections_max / 2, READERS_BYTES } };
    *guests = (struct budget){ .parent = readers,
        .is_keyless = true,
        .jobs = jobs_new(threads / 2),
        .heavy_jobs = readers->heavy_jobs,
        .waits_max = threads, /* only uploads wait, on the threads of writers */
        .max = { connections_max / 4, READERS_BYTES / 2 } };
}

/* Each of these threads mostly waits for the far server. */
void
budget_init_for_strangers(struct budget *self, size_t connections_max)
{
    *self = (struct budget){ .is_keyless = true,
        .jobs = jobs_new(MIN(connections_max / 4 + 1, 4 * THREADS_MAX)),
        .max = { connections_max / 4, READERS_BYTES } };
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
    for (; self; self = self->parent) {
        const size_t used = atomic_fetch_sub(&self->used[resource], amount);

        assert(used >= amount);
    }
}

bool
budget_is_tight(const struct budget *self)
{
    return self && self->used[ANSWER_BYTES] >= self->max[ANSWER_BYTES] / TIGHT_DIVISOR;
}
