#include "tests/sim/runtime/random.h"

/* Advance splitmix64 (Steele, Lea, Flood, 2014) */
uint64_t
random_next(struct random *self)
{
    uint64_t mixed = self->state += 0x9e3779b97f4a7c15U;

    mixed = (mixed ^ mixed >> 30) * 0xbf58476d1ce4e5b9U;
    mixed = (mixed ^ mixed >> 27) * 0x94d049bb133111ebU;
    return mixed ^ mixed >> 31;
}

void
random_seed(struct random *self, uint64_t seed, uint64_t stream)
{
    self->state = seed;
    self->state = random_next(self) ^ stream;
    random_next(self);
}

uint64_t
random_below(struct random *self, uint64_t limit)
{
    return limit > 0 ? random_next(self) % limit : 0;
}

uint64_t
random_between(struct random *self, uint64_t min, uint64_t max)
{
    return min + random_below(self, max - min + 1);
}

bool
random_chance(struct random *self, uint64_t per_mille)
{
    return random_below(self, 1000) < per_mille;
}
