#ifndef BASE_CRC32C_H
#define BASE_CRC32C_H

/*
 * crc32c - the Castagnoli checksum (RFC 3720, B.4), with the CPU instruction where available.
 *
 * crc32c(crc32c(0, a), b) is the checksum of a followed by b. The journal starts with a random
 * number instead of 0, so that stale records have a wrong checksum.
 */

#include <stddef.h>
#include <stdint.h>

uint32_t crc32c(uint32_t seed, const void *bytes, size_t length);

/* The implementation without the CPU instruction; public for the tests. */
uint32_t crc32c_by_table(uint32_t seed, const void *bytes, size_t length);

#endif
