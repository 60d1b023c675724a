#include "tests/sim/runtime/clock.h"

#include "base/clock.h"
#include "tests/sim/runtime/arena.h"

static const uint64_t epoch_ns = 1800000000000000000; /* the year 2027 */

static struct sim_clock *self;

uint64_t
sim_now_ns(void)
{
    return self->now_ns + self->ahead_ns;
}

uint64_t
sim_date_ns(void)
{
    return epoch_ns + sim_now_ns();
}

uint64_t
sim_wall_ns(void)
{
    const int64_t now_ns = (int64_t) sim_now_ns();
    const int64_t gained_ns = now_ns / 1000 * self->drift_ppm / 1000;

    return epoch_ns + (uint64_t) (now_ns + gained_ns + self->wall_minus_ns);
}

struct sim_clock *
sim_clock(void)
{
    return self;
}

void
sim_clock_new(uint64_t now_ns)
{
    self = arena_new(sizeof *self);
    self->now_ns = now_ns;
}

void
sim_clock_use(void)
{
    static const struct clock_source source = { sim_now_ns, sim_wall_ns };

    clock_source = &source;
}
