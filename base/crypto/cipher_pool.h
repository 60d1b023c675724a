#ifndef BASE_CRYPTO_CIPHER_POOL_H
#define BASE_CRYPTO_CIPHER_POOL_H

/*
 * cipher_pool - moves the encryption or decryption of a large piece to a helper thread. These
 * threads are named "encryption-pool" (base/system/pool.h).
 *
 * Only the calling job waits (base/system/fiber.h), and its thread does other work meanwhile. So
 * several files use several cores. A piece below CIPHER_POOL_MIN_BYTES is not worth two switches
 * between threads.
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
