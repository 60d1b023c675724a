#ifndef BASE_CLAIMS_H
#define BASE_CLAIMS_H

/*
 * claims - locks on paths, first come, first served.
 *
 *     claim_ask ──▶ granted()      at once, or after earlier claims have ended
 *         └────────▶ claim_drop    at any time, granted or not
 *
 * A claim covers one or two whole subtrees; the smallest subtree is a file. Two claims conflict
 * when a path of one claim equals a path of the other or is above that path. Conflicting claims are
 * granted in the order of their requests, and other claims at once. Internally, a claim has an
 * exclusive lock on each path and shared locks on the ancestors. A claim enters all queues in one
 * step, so a deadlock is impossible. The cost is the length of the path.
 *
 * granted() may call claim_ask() and claim_drop(). Calls of granted() are never nested.
 */

#include <stdbool.h>
#include <stddef.h>

struct claims;

struct claim { /* embed this struct, zeroed; only `granted` is public */
    void (*granted)(struct claim *);
    struct claim_place *places; /* in the queues */
    size_t place_count;
    size_t waiting; /* places without a grant */
};

struct claims *claims_new(void);
void claims_free(struct claims **); /* all claims must have ended */

/* Paths are normalised and absolute, "/" included. The second path may be NULL. */
void claim_ask(struct claims *, struct claim *, const char *path, const char *other);
void claim_drop(struct claims *, struct claim *);
bool claim_is_granted(const struct claim *);
size_t claims_count(const struct claims *); /* nodes in use: 0 without claims */

#endif
