#ifndef BASE_SUMS_LITTLE_H
#define BASE_SUMS_LITTLE_H

/*
 * little - writes and reads little-endian numbers of 1 to 8 bytes, at any alignment.
 */

#include <endian.h>
#include <stdint.h>
#include <string.h>

static inline void
little_put(void *at, uint64_t number, size_t bytes)
{
    const uint64_t little = htole64(number);

    memcpy(at, &little, bytes);
}

static inline uint64_t
little_get(const void *at, size_t bytes)
{
    uint64_t little = 0;

    memcpy(&little, at, bytes);
    return le64toh(little);
}

#endif
