#include "tests/sim/runtime/arena.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

enum { ALIGNMENT = 16 };

static const size_t arena_bytes = (size_t) 2 << 30; /* address space; only used pages need memory */

static struct {
    size_t used;
} * arena;

void
arena_open(void)
{
    arena = mmap(NULL, arena_bytes, PROT_READ | PROT_WRITE,
        MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (arena == MAP_FAILED) {
        perror("memory for a simulated world");
        exit(2);
    }
    madvise(arena, arena_bytes, MADV_HUGEPAGE); /* avoids thousands of page faults per process */
    arena_clear();
}

void
arena_clear(void)
{
    memset(arena, 0, arena->used);
    arena->used = ALIGNMENT;
}

void *
arena_new(size_t bytes)
{
    void *found = (char *) arena + arena->used;

    arena->used += (bytes + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    if (arena->used > arena_bytes) {
        fprintf(stderr, "a simulated world has more than %zu MiB\n", arena_bytes >> 20);
        abort();
    }
    return found;
}

char *
arena_text(const char *text)
{
    const size_t bytes = strlen(text) + 1;

    return memcpy(arena_new(bytes), text, bytes);
}
