#ifndef BASE_CRYPTO_CIPHER_POOL_H
#define BASE_CRYPTO_CIPHER_POOL_H

/*
 * cipher_pool - runs the cipher for large pieces in the threads "encryption-pool".
 *
 * The job waits, and its actor does other work meanwhile. So several files use several cores. A
 * small piece is not worth two switches between threads.
 */

#include "base/system/pool.h"

enum { CIPHER_POOL_MIN_BYTES = 256 << 10 };

/*
 * Call run(arg) as pool_compute() does. A caller without a pool or without a fiber makes the call
 * itself. `run` may use keys, and else only data of its own job. False: the job is cancelled.
 */
static inline bool
cipher_pool_run(struct pool *pool, struct fiber *fiber, void (*run)(void *), void *arg)
{
    if (pool && fiber)
        return pool_compute(pool, fiber, "encryption-pool", run, arg);
    run(arg);
    return true;
}

#endif
