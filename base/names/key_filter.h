#ifndef BASE_NAMES_KEY_FILTER_H
#define BASE_NAMES_KEY_FILTER_H

/*
 * key_filter - a Bloom filter of S3 keys and of their directories, which fits into a header. It
 * never misses a key that was added. With a hundred entries, it also has one in a hundred others.
 */

#include "base/view.h"

#include <stdint.h>

/* Start with zeros. */
struct key_filter {
    uint8_t bits[256];
};

/* Add "a/b/c", and with it "a/b", "a" and "", which stands for the bucket. */
void key_filter_add(struct key_filter *, struct view key);
void key_filter_add_all(struct key_filter *, const struct key_filter *other);
bool key_filter_has(const struct key_filter *, struct view key);

#endif
