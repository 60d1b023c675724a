/*
 * Only the first entry into a coroutine uses setcontext(). Every later switch is a siglongjmp(),
 * because the functions of ucontext.h save and set the signal mask, with a system call each time.
 * So a coroutine shares the mask of its thread. The fortified siglongjmp() would refuse a jump to another stack.
 */
#undef _FORTIFY_SOURCE

#include "base/system/coroutine.h"

#include "base/memory.h"

#include <setjmp.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

/* The sanitizers must know of each switch. Without a sanitizer, these functions are NULL. */
#define OPTIONAL __attribute__((weak))
OPTIONAL void __sanitizer_start_switch_fiber(void **fake_stack, const void *bottom, size_t size);
OPTIONAL void __sanitizer_finish_switch_fiber(void *fake_stack, const void **bottom, size_t *size);
OPTIONAL void __asan_unpoison_memory_region(const volatile void *, size_t);
OPTIONAL void *__tsan_create_fiber(unsigned flags);
OPTIONAL void *__tsan_get_current_fiber(void);
OPTIONAL void __tsan_switch_to_fiber(void *, unsigned flags);
OPTIONAL void __tsan_destroy_fiber(void *);

/* Only the used pages take memory. The size allows a recursion through the deepest tree. */
enum { STACK_BYTES = 2 << 20, GUARD_BYTES = 128 << 10 };

struct side {
    sigjmp_buf resume;
    const ucontext_t *entry; /* until the side has begun */
    const void *stack;       /* for the sanitizers, like the next two */
    size_t stack_bytes;
    void *tsan;
};

struct coroutine {
    struct side own, caller;
    ucontext_t entry;
    char *mapping; /* the guard, and then the stack */
    void (*run)(void *);
    void *arg;
};

static _Noreturn void
jump_to(struct side *to)
{
    const ucontext_t *entry = to->entry;

    to->entry = NULL;
    if (__tsan_switch_to_fiber)
        __tsan_switch_to_fiber(to->tsan, 0);
    if (entry)
        setcontext(entry);
    siglongjmp(to->resume, 1);
}

static void
switch_stacks(struct side *from, struct side *to)
{
    void *fake_stack = NULL;

    if (__sanitizer_start_switch_fiber)
        __sanitizer_start_switch_fiber(&fake_stack, to->stack, to->stack_bytes);
    if (sigsetjmp(from->resume, 0) == 0)
        jump_to(to);
    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(fake_stack, &to->stack, &to->stack_bytes);
}

/* Enter the coroutine. makecontext() passes only arguments of the size of an int. */
static void
begin(unsigned high, unsigned low)
{
    struct coroutine *self = (struct coroutine *) (uintptr_t) ((uint64_t) high << 32 | low);

    if (__sanitizer_finish_switch_fiber)
        __sanitizer_finish_switch_fiber(NULL, &self->caller.stack, &self->caller.stack_bytes);
    self->run(self->arg);
    abort();
}

struct coroutine *
coroutine_new(void (*run)(void *), void *arg)
{
    struct coroutine *self = memory_new(sizeof *self);
    const uint64_t address = (uintptr_t) self;

    self->mapping = mmap(NULL, GUARD_BYTES + STACK_BYTES, PROT_READ | PROT_WRITE,
        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    if (self->mapping == MAP_FAILED || mprotect(self->mapping, GUARD_BYTES, PROT_NONE) != 0)
        memory_exhausted();
    madvise(self->mapping, GUARD_BYTES + STACK_BYTES, MADV_NOHUGEPAGE);
    self->run = run;
    self->arg = arg;
    self->own.stack = self->mapping + GUARD_BYTES;
    self->own.stack_bytes = STACK_BYTES;
    self->own.tsan = __tsan_create_fiber ? __tsan_create_fiber(0) : NULL;
    self->own.entry = &self->entry;
    getcontext(&self->entry);
    self->entry.uc_stack.ss_sp = self->mapping + GUARD_BYTES;
    self->entry.uc_stack.ss_size = STACK_BYTES;
    makecontext(&self->entry, (void (*)(void)) begin, 2, (unsigned) (address >> 32),
        (unsigned) address);
    return self;
}

void
coroutine_free(struct coroutine **coroutine)
{
    struct coroutine *self = *coroutine;

    if (!self)
        return;
    if (__tsan_destroy_fiber)
        __tsan_destroy_fiber(self->own.tsan);
    if (__asan_unpoison_memory_region)
        __asan_unpoison_memory_region(self->own.stack, STACK_BYTES);
    munmap(self->mapping, GUARD_BYTES + STACK_BYTES);
    free(self);
    *coroutine = NULL;
}

void
coroutine_resume(struct coroutine *self)
{
    self->caller.tsan = __tsan_get_current_fiber ? __tsan_get_current_fiber() : NULL;
    switch_stacks(&self->caller, &self->own);
}

void
coroutine_yield(struct coroutine *self)
{
    switch_stacks(&self->own, &self->caller);
}
