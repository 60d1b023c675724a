#ifndef ACTORS_WORKER_LEASE_H
#define ACTORS_WORKER_LEASE_H

/*
 * lease - how long a worker may change its place without a message from the server.
 *
 * The lease of the worker ends before the server evicts the worker.  A worker that freezes in the
 * middle of a change cannot check its lease; a lock covers that case (worker_lock.c).
 */

enum {
    LEASE_MS = 4000, /* after the last word of the server, a worker begins nothing */
    LOST_MS = 5000,  /* after the last word of a worker, the server gives it up */
};

_Static_assert(LEASE_MS < LOST_MS, "a worker ends before the server gives it up");

#endif
