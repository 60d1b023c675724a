#ifndef BACKENDS_PLACE_PREFIXES_H
#define BACKENDS_PLACE_PREFIXES_H

/*
 * prefixes - caches the unfinished SHA-256 state of files that grow. After an append, the primary
 * or a backup can then compute the new hash from the appended bytes alone, without reading the
 * file.
 *
 * The cache is in memory, and many paths compete for each slot. After a miss, the caller reads the
 * file. Forget a path before any change other than an append, because a client may write other
 * content with the same size and time.
 */

#include "backends/backend.h"

enum { PREFIXES_MAX = 4096 }; /* about 700 bytes for each slot in use */

struct prefixes {
    struct prefix *slots[PREFIXES_MAX];
    size_t count;
};

/* Cache `hash`, which has seen all bytes of the file with this size and time. */
void prefixes_put(struct prefixes *, const char *path, uint64_t size, uint64_t mtime_ns,
    const struct content_hash *hash);
/* Copy the hash of the file to `into`. False: unknown. */
bool prefixes_get(const struct prefixes *, const char *path, const struct entry *,
    struct content_hash *into);
/* Forget a path. NULL: forget all paths, and free all memory. */
void prefixes_forget(struct prefixes *, const char *path);

#endif
