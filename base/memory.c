#include "base/memory.h"

#include "base/fault/fault.h"
#include "base/view.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

enum { HUGE_PAGE_BYTES = 2 << 20 };

static noreturn void
give_up(size_t bytes)
{
    fprintf(stderr, "knarr: out of memory (%zu bytes asked for); stopping, nothing is lost\n",
        bytes);
    abort();
}

void
memory_exhausted(void)
{
    give_up(0);
}

static void *
must(void *got, size_t bytes)
{
    if (got && !fault_fails_allocation())
        return got;
    give_up(bytes);
}

void *
memory_new(size_t bytes)
{
    return must(calloc(1, bytes ? bytes : 1), bytes);
}

void *
memory_resize(void *old, size_t bytes)
{
    return must(realloc(old, bytes ? bytes : 1), bytes);
}

void *
memory_large(size_t bytes)
{
    const size_t pages = (bytes + HUGE_PAGE_BYTES - 1) / HUGE_PAGE_BYTES;
    void *made;

    if (bytes < HUGE_PAGE_BYTES)
        return memory_resize(NULL, bytes);
    made = must(aligned_alloc(HUGE_PAGE_BYTES, pages * HUGE_PAGE_BYTES), bytes);
    madvise(made, pages * HUGE_PAGE_BYTES, MADV_HUGEPAGE); /* only an optimisation */
    return made;
}

/* Free one large block. glibc then caches twice the size of that block: see mallopt(3). */
void
memory_keep_freed(uint64_t buffer_bytes)
{
    enum { ENOUGH_BYTES = 32 << 20 };
    static atomic_uint_least64_t passed_bytes;
    const uint64_t before = atomic_fetch_add(&passed_bytes, buffer_bytes);
    void *volatile block = NULL;

    if (before < ENOUGH_BYTES && before + buffer_bytes >= ENOUGH_BYTES)
        block = malloc(8 << 20);
    free(block);
}

void *
memory_copy(const void *from, size_t bytes)
{
    char *copy = must(malloc(bytes + 1), bytes);

    if (bytes > 0)
        memcpy(copy, from, bytes);
    copy[bytes] = '\0';
    return copy;
}

char *
memory_print(const char *format, ...)
{
    char *text = NULL;
    va_list args;

    va_start(args, format);
    if (vasprintf(&text, format, args) < 0)
        text = NULL;
    va_end(args);
    return must(text, 0);
}

char *
view_dup(struct view view)
{
    return memory_copy(view.at, view.length);
}
