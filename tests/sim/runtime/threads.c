#include "tests/sim/runtime/threads.h"

#include "base/memory.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/runtime/sockets.h"
#include "tests/sim/world.h"

#include <czmq.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <ucontext.h>
#include <utlist.h>

enum { STACK_BYTES = 1 << 20, SMALL_STACK_BYTES = 256 << 10, TURN_NS = 3000 };

struct sim_thread {
    struct sim_thread *next;
    ucontext_t context;
    void *stack;
    void (*run)(void *);
    void *arg;
    unsigned machine;
    const struct sim_wait *wait; /* NULL: the thread does not sleep */
    uint64_t busy_until_ns;      /* the thread waits for its disk */
    bool has_ended;
};

static ucontext_t between; /* the context of the scheduler */
static struct sim_thread *threads, *current;
static uint64_t frozen_until_ns[MACHINES_MAX];

static void
begin(void)
{
    current->run(current->arg);
    current->has_ended = true;
    sim_thread_yield();
}

static struct sim_thread *
coroutine_new(void (*run)(void *), void *arg, size_t stack_bytes)
{
    struct sim_thread *thread = memory_new(sizeof *thread);

    thread->stack = memory_resize(NULL, stack_bytes); /* at the latest freed with the heap */
    thread->run = run;
    thread->arg = arg;
    getcontext(&thread->context);
    sigfillset(&thread->context.uc_sigmask); /* only the supervisor gets signals */
    thread->context.uc_stack.ss_sp = thread->stack;
    thread->context.uc_stack.ss_size = stack_bytes;
    makecontext(&thread->context, begin, 0);
    return thread;
}

struct sim_thread *
sim_thread_own(void (*run)(void *), void *arg, unsigned machine)
{
    struct sim_thread *thread = coroutine_new(run, arg, STACK_BYTES);

    thread->machine = machine;
    return thread;
}

struct sim_thread *
sim_thread_small(void (*run)(void *), void *arg)
{
    struct sim_thread *thread = coroutine_new(run, arg, SMALL_STACK_BYTES);

    thread->machine = sim_machine();
    thread->busy_until_ns = sim_now_ns();
    LL_APPEND(threads, thread);
    return thread;
}

void
sim_thread_free(struct sim_thread *thread)
{
    LL_DELETE(threads, thread);
    free(thread->stack);
    free(thread);
}

struct sim_thread *
sim_thread_new(void (*run)(void *), void *arg, unsigned machine)
{
    struct sim_thread *thread = sim_thread_own(run, arg, machine);

    LL_APPEND(threads, thread);
    return thread;
}

unsigned
sim_machine(void)
{
    return current ? current->machine : 0;
}

void
sim_thread_go(struct sim_thread *thread)
{
    current = thread;
    swapcontext(&between, &thread->context);
    current = NULL;
}

void
sim_thread_yield(void)
{
    swapcontext(&current->context, &between);
}

static uint64_t
later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

uint64_t
sim_wait_due_ns(const struct sim_wait *wait)
{
    uint64_t due_ns = wait->until_ns;

    for (int i = 0; i < wait->count; i++) {
        const uint64_t at_ns = sim_socket_due_ns(wait->on[i]);

        if (at_ns < due_ns)
            due_ns = at_ns;
    }
    for (int i = 0; i < wait->time_count; i++)
        if (*wait->times[i] < due_ns)
            due_ns = *wait->times[i];
    return due_ns;
}

uint64_t
sim_thread_due_ns(const struct sim_thread *thread)
{
    const uint64_t free_ns = later(thread->busy_until_ns, frozen_until_ns[thread->machine]);

    if (thread->has_ended)
        return UINT64_MAX;
    return later(free_ns, thread->wait ? sim_wait_due_ns(thread->wait) : 0);
}

/* Yield until the wait ends.  The supervisor is no coroutine, so it runs the scheduler instead. */
void
sim_wait(const struct sim_wait *wait)
{
    if (!current) {
        while (sim_wait_due_ns(wait) > sim_now_ns())
            sim_pass(sim_wait_due_ns(wait));
        return;
    }
    if (sim_wait_due_ns(wait) <= sim_now_ns())
        return;
    current->wait = wait;
    sim_thread_yield();
    current->wait = NULL;
}

uint64_t
sim_threads_due_ns(void)
{
    const struct sim_thread *thread;
    uint64_t due_ns = UINT64_MAX;

    LL_FOREACH(threads, thread)
    {
        const uint64_t at_ns = sim_thread_due_ns(thread);

        if (at_ns < due_ns)
            due_ns = at_ns;
    }
    return due_ns;
}

void
sim_threads_turn(void)
{
    struct sim_clock *clock = sim_clock();
    struct sim_thread *thread, *picked = NULL;
    uint64_t count = 0;

    LL_FOREACH(threads, thread)
    {
        if (sim_thread_due_ns(thread) <= clock->now_ns &&
            random_below(&world->random, ++count) == 0)
            picked = thread;
    }
    if (!picked)
        return;
    sim_thread_go(picked);
    picked->busy_until_ns = clock->now_ns + clock->ahead_ns;
    clock->ahead_ns = 0;
    clock->now_ns += TURN_NS;
}

void
sim_machine_freeze(unsigned machine, uint64_t until_ns)
{
    frozen_until_ns[machine] = until_ns;
}

uint64_t
sim_machine_thaws_ns(unsigned machine)
{
    return frozen_until_ns[machine];
}

void
sim_machine_end(unsigned machine)
{
    struct sim_thread *thread;

    LL_FOREACH(threads, thread)
    {
        thread->has_ended |= thread->machine == machine;
    }
}

/* ---- replacements for libczmq ---------------------------------------------------------------- */

struct _zactor_t {
    struct sim_thread *thread;
    zactor_fn *run;
    void *arg;
    zsock_t *ours, *its; /* a message here ends the thread */
};

static void
run_actor(void *arg)
{
    zactor_t *actor = arg;

    actor->run(actor->its, actor->arg);
}

zactor_t *
zactor_new(zactor_fn run, void *arg)
{
    zactor_t *actor = memory_new(sizeof *actor);

    actor->run = run;
    actor->arg = arg;
    sim_socket_pair(&actor->ours, &actor->its);
    actor->thread = sim_thread_new(run_actor, actor, sim_machine());
    return actor;
}

void
zactor_destroy(zactor_t **actor)
{
    if (!*actor)
        return;
    zmq_send(zsock_resolve((*actor)->ours), "$TERM", 5, 0);
    while (!(*actor)->thread->has_ended)
        poll(NULL, 0, 1);
    zsock_destroy(&(*actor)->ours);
    zsock_destroy(&(*actor)->its);
    free(*actor);
    *actor = NULL;
}
