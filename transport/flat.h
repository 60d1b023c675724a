#ifndef TRANSPORT_FLAT_H
#define TRANSPORT_FLAT_H

/*
 * flat - checks that received bytes are a msgpack array of only numbers, texts and bytes, as the
 * header of a message must be (message.h). It allocates nothing.
 *
 * msgpack-c allocates as much memory as the array's header announces: with five bytes, an attacker
 * could request 128 GiB. So this check comes before it sees the bytes.
 */

#include "base/view.h"

#include <stdint.h>

struct flat_element {
    enum flat_type { FLAT_OTHER, FLAT_NUMBER, FLAT_TEXT, FLAT_BYTES } type;
    uint64_t number;
    struct view text;
};

/* Read the head of an array, and advance. False: no array begins here. */
bool flat_begin(struct view *bytes, size_t *elements);
/* Read an element, and advance unless its type is FLAT_OTHER. */
struct flat_element flat_next(struct view *bytes);

/* Return the size of the flat array at the start; 0 for other data, or too many elements. */
size_t flat_size(struct view bytes, size_t elements_max);

#endif
