#ifndef CLIENT_MIRROR_HASH_CACHE_H
#define CLIENT_MIRROR_HASH_CACHE_H

/*
 * hash_cache - remembers the hashes of local files, so that the next comparison of a tree
 * (copy_plan.h) need not read them again.
 *
 * An entry says: the file with this stamp has this hash. A stamp is a number that changes whenever
 * the file does (local_stamp() in local.h).  The entry is a 64-bit digest of both, and needs no
 * clock of the server.  Each local tree has a file in the user's cache directory, with the sorted
 * entries of the last run.  A lost or damaged file costs only time.
 *
 * The file needs no format number, because the entries of another version match no file.
 */

#include "base/bytes.h"
#include "client/mirror/frontend.h"
#include "client/tree/local.h"

#include <stdint.h>

#define HASH_CACHE_DIRECTORY ".knarr-proofs"

struct hash_cache {
    char *path;
    struct bytes earlier, present; /* of uint64_t: the loaded entries, and those of this run */
    bool has_read;                 /* we had to read a file, because it had no entry */
};

/* Load the entries for the tree at the local directory `top`, if there are any. */
void hash_cache_init(struct hash_cache *, const char *top);
/* Replace the saved entries by those that this run has added or found. A failure is no error. */
void hash_cache_save(struct hash_cache *, const struct frontend *);
/* Move the present entries to the earlier entries, between two runs in the same process. */
void hash_cache_merge(struct hash_cache *);
void hash_cache_fini(struct hash_cache *);

/* Add or find an entry.  Hashes are in hexadecimal.  The stamp 0 and the hash "" get no entry. */
void hash_cache_add(struct hash_cache *, uint64_t stamp, const char *hash);
bool hash_cache_has(struct hash_cache *, uint64_t stamp, const char *hash);
/* Like hash_cache_has(), but also search the entries of this run, which is slow. */
bool hash_cache_knows(struct hash_cache *, uint64_t stamp, const char *hash);
/* Return true if the local file has the hash.  Read the file if the cache has no entry. */
bool hash_cache_check(struct hash_cache *, struct tree_file, uint64_t stamp, uint64_t size,
    const char *hash);

#endif
