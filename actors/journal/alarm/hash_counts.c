#include "actors/journal/alarm/hash_counts.h"

#include "base/clock.h"
#include "base/memory.h"

#include <stdlib.h>

constexpr size_t SPARE_SLOTS = 64;

static struct hash_count *
probe(const struct hash_counts *self, uint64_t digest)
{
    size_t at = ((digest * self->salt) >> 32) % self->capacity;

    while (self->slots[at].digest != 0 && self->slots[at].digest != digest)
        at = (at + 1) % self->capacity;
    return &self->slots[at];
}

struct hash_count
hash_counts_get(const struct hash_counts *self, uint64_t digest)
{
    return self->capacity > 0 ? *probe(self, digest) : (struct hash_count){};
}

/* Leave the table three fifths full. */
static void
rebuild(struct hash_counts *self)
{
    const struct hash_counts old = *self;

    *self = (struct hash_counts){ .salt = (clock_ns() * UINT64_C(0x9e3779b97f4a7c15)) | 1 };
    for (size_t i = 0; i < old.capacity; i++)
        self->used += old.slots[i].taken > 0 || old.slots[i].present > 0;
    self->capacity = (self->used * 5 / 3) + SPARE_SLOTS;
    self->slots = memory_new(self->capacity * sizeof *self->slots);
    for (size_t i = 0; i < old.capacity; i++)
        if (old.slots[i].taken > 0 || old.slots[i].present > 0)
            *probe(self, old.slots[i].digest) = old.slots[i];
    free(old.slots);
}

struct hash_count *
hash_counts_slot(struct hash_counts *self, uint64_t digest)
{
    struct hash_count *slot;

    if (self->used * 8 >= self->capacity * 7)
        rebuild(self);
    slot = probe(self, digest);
    self->used += slot->digest == 0;
    slot->digest = digest;
    return slot;
}
