#ifndef BASE_PATH_LOCKS_H
#define BASE_PATH_LOCKS_H

/*
 * path_locks - locks on paths, by which one thread keeps its concurrent changes of the same files
 * in order. Nothing blocks: a callback says when a lock is granted.
 *
 *     path_lock_request ──▶ granted()           at once, or after earlier locks have ended
 *         └───────────────▶ path_lock_release   at any time, granted or not
 *
 * A lock covers one or two whole subtrees; the smallest subtree is a file. Two locks conflict
 * when a path of one lock equals a path of the other or is above that path. Conflicting locks are
 * granted in the order of their requests, and other locks at once. Internally, a lock is
 * exclusive on each path and shared on the ancestors. A lock enters all queues in one
 * step, so a deadlock is impossible. The cost is the length of the path.
 *
 * granted() may call path_lock_request() and path_lock_release(). Calls of granted() are never
 * nested.
 */

#include <stdbool.h>
#include <stddef.h>

struct path_locks;

struct path_lock { /* embed this struct, zeroed; only `granted` is public */
    void (*granted)(struct path_lock *);
    struct path_lock_ticket *tickets; /* in the queues */
    size_t ticket_count;
    size_t waiting; /* tickets without a grant */
};

struct path_locks *path_locks_new(void);
void path_locks_free(struct path_locks **); /* all locks must have ended */

/* Paths are normalised and absolute, "/" included. The second path may be NULL. */
void path_lock_request(struct path_locks *, struct path_lock *, const char *path,
    const char *other);
void path_lock_release(struct path_locks *, struct path_lock *);
bool path_lock_is_granted(const struct path_lock *);
size_t path_locks_count(const struct path_locks *); /* nodes in use: 0 without locks */

#endif
