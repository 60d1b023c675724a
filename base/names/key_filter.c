#include "base/names/key_filter.h"

#include <xxhash.h>

enum { BITS = 8 * sizeof(struct key_filter) };

/* Each key has two bits. */
static unsigned
bit_of(struct view key, unsigned which)
{
    return XXH3_64bits_withSeed(key.at, key.length, which) % BITS;
}

static void
add_one(struct key_filter *self, struct view key)
{
    for (unsigned which = 0; which < 2; which++) {
        const unsigned bit = bit_of(key, which);

        self->bits[bit / 8] |= (uint8_t) (1 << bit % 8);
    }
}

void
key_filter_add(struct key_filter *self, struct view key)
{
    for (size_t length = 0; length <= key.length; length++)
        if (length == 0 || length == key.length || key.at[length] == '/')
            add_one(self, (struct view){ key.at, length });
}

void
key_filter_add_all(struct key_filter *self, const struct key_filter *other)
{
    for (size_t i = 0; i < sizeof self->bits; i++)
        self->bits[i] |= other->bits[i];
}

bool
key_filter_has(const struct key_filter *self, struct view key)
{
    const unsigned one = bit_of(key, 0), other = bit_of(key, 1);

    return self->bits[one / 8] >> one % 8 & self->bits[other / 8] >> other % 8 & 1;
}
