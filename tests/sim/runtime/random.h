#ifndef TESTS_SIM_RUNTIME_RANDOM_H
#define TESTS_SIM_RUNTIME_RANDOM_H

/*
 * random - repeatable random numbers from a seed.
 */

#include <stdbool.h>
#include <stdint.h>

struct random {
    uint64_t state;
};

void random_seed(struct random *, uint64_t seed, uint64_t stream);
uint64_t random_next(struct random *);
uint64_t random_below(struct random *, uint64_t limit); /* 0 if the limit is 0 */
uint64_t random_between(struct random *, uint64_t min, uint64_t max);
bool random_chance(struct random *, uint64_t per_mille);

/* Pick one of the arguments at random. */
#define PICK(random, ...)                                      \
    ((const uint64_t[]){ __VA_ARGS__ })[random_below((random), \
        sizeof((const uint64_t[]){ __VA_ARGS__ }) / sizeof(uint64_t))]

#endif
