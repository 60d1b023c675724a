#ifndef BASE_NAMES_SIZE_H
#define BASE_NAMES_SIZE_H

/*
 * size - a number of bytes as text for people, in binary units.
 */

#include <stdint.h>

enum { SIZE_TEXT_BYTES = 24 };

struct size_unit {
    const char *name; /* "B", "KiB", ... "EiB" */
    double bytes;
};

/* Return the largest unit that does not exceed the size. */
struct size_unit size_unit_of(uint64_t bytes);

/* Write "512 B" or "1.5 GiB", and return `into`. */
const char *size_text(uint64_t bytes, char into[SIZE_TEXT_BYTES]);

#endif
