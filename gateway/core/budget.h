#ifndef GATEWAY_CORE_BUDGET_H
#define GATEWAY_CORE_BUDGET_H

/*
 * budget - limits how much of a gateway its least trusted clients can occupy: the *readers*, whose
 * keys cannot write, and the *guests*, who have no key of their own.
 *
 *     all clients   ├───────────────────────────────┤
 *     readers       ├───────────────┤                 read-only keys, and the guests
 *     guests        ├───────┤                         links, forms and public readers
 *
 * A budget bounds connections, job threads, and the bytes that answers hold in memory or in a
 * temporary file. So guests cannot lock out a read-only key, and no reader can lock out a key that
 * writes.
 *
 * Nor may readers hold up the writes. The journal and each backup have one thread, and answer all
 * waiting questions before they go on. So the requests of readers for HEAVY routes
 * (gateway/request/route.h), such as those about old versions, take turns on two threads.
 *
 * Any thread may call these functions. A budget of NULL has no limits.
 */

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>

enum {
    READERS_BYTES = 256 << 20,
    /* A reader's largest body. An answer of this size costs nothing, so that monitoring goes on. */
    SMALL_BYTES = 64 << 10,
};

enum resource { CONNECTIONS, ANSWER_BYTES, RESOURCES };

struct budget {
    struct budget *parent;   /* pays for everything, too; or NULL */
    struct jobs *jobs;       /* gateway/core/jobs.h */
    struct jobs *heavy_jobs; /* for HEAVY routes; both budgets share this pool */
    size_t max[RESOURCES];
    atomic_size_t used[RESOURCES];
    bool is_keyless; /* its clients never count as authenticated */
    size_t waits_max;
    atomic_size_t waits; /* gateway/server/wait.h; not counted in the parent or the gateway */
};

/* Set up both budgets of a gateway that can have so many connections. */
void budgets_init(struct budget *readers, struct budget *guests, size_t connections_max);

/*
 * Set up the budget of a region's strangers (gateway/region/region.h). It is no part of the others,
 * so that nobody without a key can take anything from a client whose key we know.
 */
void budget_init_for_strangers(struct budget *, size_t connections_max);

/* Take the whole amount, or nothing. False: not enough is left. */
bool budget_take(struct budget *, enum resource, size_t amount);
void budget_return(struct budget *, enum resource, size_t amount);

/* Return true if so many bytes are in use that further downloads should get small buffers. */
bool budget_is_tight(const struct budget *);

#endif
