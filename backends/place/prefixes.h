#ifndef BACKENDS_PLACE_PREFIXES_H
#define BACKENDS_PLACE_PREFIXES_H

/*
 * prefixes - the running hashes of files that grow, so that an append need not read the file.
 *
 * A cache in memory, with one slot for many paths. After a miss the caller reads the file. The
 * owner must forget a path before any other change of the path, because a client may write other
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
