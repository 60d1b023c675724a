#include "base/system/parallel.h"

#include "base/system/thread.h"

#include <stdatomic.h>

enum { THREADS_MAX = 32 };

struct work {
    size_t count;
    void (*one)(void *context, size_t index);
    void *context;
    atomic_size_t next;
};

static void
take_part(void *arg)
{
    struct work *work = arg;

    for (size_t index = work->next++; index < work->count; index = work->next++)
        work->one(work->context, index);
}

void
parallel_for_each(size_t count, void (*one)(void *context, size_t index), void *context)
{
    struct work work = { count, one, context, .next = 0 };
    struct thread *threads[THREADS_MAX - 1];
    size_t started = 0;

    while (started + 1 < count && started + 1 < THREADS_MAX && work.next < count)
        threads[started++] = thread_start(take_part, &work);
    take_part(&work);
    for (size_t i = 0; i < started; i++)
        if (threads[i])
            thread_join(&threads[i]);
}
