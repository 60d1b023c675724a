#ifndef BASE_CONTENT_HASH_H
#define BASE_CONTENT_HASH_H

/*
 * content_hash - XXH3-128 of the bytes of a file, in the format of the journal, receipts and
 * messages: big-endian.
 *
 * Add bytes with XXH3_128bits_update(), and free the state with XXH3_freeState().
 */

#include "base/memory.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <xxhash.h>

/* Replaces the XXH3 functions with faster ones for this processor. The hashes stay the same. */
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h>
#endif

enum { CONTENT_HASH_BYTES = 16 };

static inline XXH3_state_t *
content_hash_new(void)
{
    XXH3_state_t *state = XXH3_createState();

    if (!state)
        memory_exhausted();
    XXH3_128bits_reset(state);
    return state;
}

/* `value` is the result of XXH3_128bits() or XXH3_128bits_digest(). */
static inline void
content_hash_write(uint8_t hash[CONTENT_HASH_BYTES], XXH128_hash_t value)
{
    XXH128_canonical_t canonical;

    XXH128_canonicalFromHash(&canonical, value);
    memcpy(hash, canonical.digest, CONTENT_HASH_BYTES);
}

/* Compares the hash of the bytes so far. */
static inline bool
content_hash_is(const XXH3_state_t *state, const uint8_t wanted[CONTENT_HASH_BYTES])
{
    uint8_t hash[CONTENT_HASH_BYTES];

    content_hash_write(hash, XXH3_128bits_digest(state));
    return memcmp(hash, wanted, sizeof hash) == 0;
}

/*
 * The version that is equal for all copies of a file. The time of a write has nanoseconds, so two
 * writes differ unless a client gives both the same time.
 */
static inline uint64_t
read_version(uint64_t size, uint64_t mtime_ns)
{
    const uint64_t both[] = { size, mtime_ns };
    const uint64_t version = XXH3_64bits(both, sizeof both);

    return version ? version : 1;
}

#endif
