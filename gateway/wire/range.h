#ifndef GATEWAY_WIRE_RANGE_H
#define GATEWAY_WIRE_RANGE_H

/*
 * range - the header Range, for one range (RFC 9110, section 14).
 *
 * A header with several ranges, another unit or a mistake is ignored: the answer is the whole file.
 */

#include <stdint.h>

enum range { RANGE_WHOLE, RANGE_PART, RANGE_OUTSIDE };

/*
 * Parse the header.  `header` may be NULL.  RANGE_PART: bytes [*offset, *offset + *length) of
 * `size`.
 */
enum range range_parse(const char *header, uint64_t size, uint64_t *offset, uint64_t *length);

#endif
