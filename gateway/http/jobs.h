#ifndef GATEWAY_HTTP_JOBS_H
#define GATEWAY_HTTP_JOBS_H

/*
 * jobs - runs functions that may block, in a pool of threads.
 *
 * If no thread is idle, a new job starts a thread, up to the limit.  Further jobs wait in order.
 */

#include <stddef.h>

struct jobs;

struct job { /* part of a user's struct; may be added again as soon as `run` has begun */
    void (*run)(struct job *);
    struct job *next;
};

struct jobs *jobs_new(size_t threads_max);
void jobs_add(struct jobs *, struct job *);

#endif
