#ifndef BASE_HASH_POOL_H
#define BASE_HASH_POOL_H

/*
 * hash_pool - moves the hashing of a large piece to a helper thread. These threads are named
 * "hash-pool" (base/system/pool.h). Only the calling job waits (base/system/fiber.h), so its thread
 * can do other work, and several files use several cores.
 */

#include "base/content_hash.h"
#include "base/system/pool.h"

/*
 * Add bytes to a hash. The pool and the fiber may be NULL. False: cancelled, and the hash is
 * useless.
 */
bool hash_pool_add(struct pool *, struct fiber *, struct content_hash *, struct view);

#endif
