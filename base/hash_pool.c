#include "base/hash_pool.h"

enum { POOLED_BYTES = 256 << 10 }; /* a smaller piece is not worth two switches between threads */

struct hashing {
    struct content_hash *hash;
    struct view bytes;
};

static void
run_hashing(void *arg)
{
    const struct hashing *hashing = arg;

    content_hash_add(hashing->hash, hashing->bytes.at, hashing->bytes.length);
}

bool
hash_pool_add(struct pool *pool, struct fiber *fiber, struct content_hash *hash, struct view bytes)
{
    struct hashing hashing = { hash, bytes };

    if (pool && fiber && bytes.length >= POOLED_BYTES)
        return pool_compute(pool, fiber, "hash-pool", run_hashing, &hashing);
    run_hashing(&hashing);
    return true;
}
