/*
 * coroutine - replaces base/system/coroutine.c.  The stacks are on the heap, which ends with each
 * run.
 */

#include "base/system/coroutine.h"

#include "base/memory.h"

#include <stdlib.h>
#include <ucontext.h>

enum { STACK_BYTES = 512 << 10 };

struct coroutine {
    ucontext_t own, caller;
    void (*run)(void *);
    void *arg;
    void *stack;
};

static const struct coroutine *resumed;

static void
begin(void)
{
    resumed->run(resumed->arg);
}

struct coroutine *
coroutine_new(void (*run)(void *), void *arg)
{
    struct coroutine *self = memory_new(sizeof *self);

    self->run = run;
    self->arg = arg;
    self->stack = memory_resize(NULL, STACK_BYTES);
    getcontext(&self->own);
    self->own.uc_stack.ss_sp = self->stack;
    self->own.uc_stack.ss_size = STACK_BYTES;
    makecontext(&self->own, begin, 0);
    return self;
}

void
coroutine_free(struct coroutine **coroutine)
{
    if (*coroutine)
        free((*coroutine)->stack);
    free(*coroutine);
    *coroutine = NULL;
}

void
coroutine_resume(struct coroutine *self)
{
    resumed = self;
    swapcontext(&self->caller, &self->own);
}

void
coroutine_yield(struct coroutine *self)
{
    swapcontext(&self->own, &self->caller);
}
