#include "gateway/core/jobs.h"

#include "base/memory.h"

#include <pthread.h>

enum { STACK_BYTES = 512 << 10 };

struct jobs {
    pthread_mutex_t mutex;
    pthread_cond_t added;
    struct job *first, **end;
    size_t threads, threads_max;
    size_t idle;    /* threads that wait */
    size_t waiting; /* jobs without a thread */
    uint64_t round; /* of the last job that has begun */
};

struct jobs *
jobs_new(size_t threads_max)
{
    struct jobs *self = memory_new(sizeof *self);

    pthread_mutex_init(&self->mutex, NULL);
    pthread_cond_init(&self->added, NULL);
    self->end = &self->first;
    self->threads_max = threads_max;
    return self;
}

static struct job *
next_job(struct jobs *self)
{
    struct job *job;

    self->idle++;
    while (!self->first)
        pthread_cond_wait(&self->added, &self->mutex);
    self->idle--;
    job = self->first;
    self->first = job->next;
    if (!self->first)
        self->end = &self->first;
    self->waiting--;
    self->round = job->round;
    return job;
}

static void *
run_thread(void *context)
{
    struct jobs *self = context;

    pthread_setname_np(pthread_self(), "job");
    pthread_mutex_lock(&self->mutex);
    for (;;) {
        struct job *job = next_job(self);

        pthread_mutex_unlock(&self->mutex);
        job->run(job);
        pthread_mutex_lock(&self->mutex);
    }
    return NULL;
}

static void
start_thread(struct jobs *self)
{
    pthread_attr_t how;
    pthread_t thread;

    pthread_attr_init(&how);
    pthread_attr_setdetachstate(&how, PTHREAD_CREATE_DETACHED);
    pthread_attr_setstacksize(&how, STACK_BYTES);
    if (pthread_create(&thread, &how, run_thread, self) == 0)
        self->threads++;
    else if (self->threads == 0)
        memory_exhausted(); /* no job would ever run */
    pthread_attr_destroy(&how);
}

static void
insert(struct jobs *self, struct job **at, struct job *job)
{
    job->next = *at;
    *at = job;
    if (!job->next)
        self->end = &job->next;
    self->waiting++;
    if (self->waiting > self->idle && self->threads < self->threads_max)
        start_thread(self);
}

void
jobs_add(struct jobs *self, struct job *job)
{
    pthread_mutex_lock(&self->mutex);
    insert(self, self->end, job);
    pthread_mutex_unlock(&self->mutex);
    pthread_cond_signal(&self->added);
}

/*
 * Put the job into its owner's next round.  The jobs wait in the order of their rounds.  A round
 * has at most one job of each owner.
 */
bool
jobs_add_fairly(struct jobs *self, struct job *job, uint64_t owner, size_t waiting_max)
{
    struct job **at = &self->first;
    size_t waiting = 0;

    pthread_mutex_lock(&self->mutex);
    job->owner = owner;
    job->round = self->round + 1;
    for (const struct job *other = self->first; other; other = other->next)
        if (other->owner == owner) {
            job->round = other->round + 1;
            waiting++;
        }
    while (*at && (*at)->round <= job->round)
        at = &(*at)->next;
    if (waiting < waiting_max)
        insert(self, at, job);
    pthread_mutex_unlock(&self->mutex);
    pthread_cond_signal(&self->added);
    return waiting < waiting_max;
}
