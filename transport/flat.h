#ifndef TRANSPORT_FLAT_H
#define TRANSPORT_FLAT_H

/*
 * flat - checks and measures a flat msgpack array of numbers, texts and bytes.
 *
 * msgpack-c allocates memory according to the array header: with five bytes, an attacker could
 * request 128 GiB. So this check comes first.
 */

#include "base/view.h"

/* The size of the flat array at the start, with up to `elements_max` elements; 0 for other data. */
size_t flat_size(struct view bytes, size_t elements_max);

#endif
