#ifndef GATEWAY_CORE_JOBS_H
#define GATEWAY_CORE_JOBS_H

/*
 * jobs - runs functions that may block, in a pool of threads, so that the gateway's HTTP threads
 * never have to wait.
 *
 * If no thread is idle, a new job starts a thread, up to the limit.  Further jobs wait in order.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct jobs;

struct job { /* part of a user's struct; may be added again as soon as `run` has begun */
    void (*run)(struct job *);
    struct job *next;
    uint64_t owner, round; /* of jobs_add_fairly() */
};

struct jobs *jobs_new(size_t threads_max);
void jobs_add(struct jobs *, struct job *);
/*
 * Add a job for an owner, such as a client's address. The owners of the waiting jobs take turns.
 * False: `waiting_max` jobs of this owner wait already. Do not mix this with jobs_add() in one
 * pool.
 */
bool jobs_add_fairly(struct jobs *, struct job *, uint64_t owner, size_t waiting_max);

#endif
