#include "base/system/heap.h"

#include "base/clock.h"
#include "base/memory.h"
#include "tests/check.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

enum { BUFFER_BYTES = 120 << 10 }; /* glibc would map a larger one, and unmap it at once */

static void
work(unsigned cpu_ms)
{
    const uint64_t until_ns = clock_thread_ns() + cpu_ms * UINT64_C(1000000);

    while (clock_thread_ns() < until_ns)
        ;
}

static bool
is_resident(uintptr_t address)
{
    unsigned char state = 0;

    check(mincore((void *) (address - address % (uintptr_t) getpagesize()), 1, &state) == 0);
    return state & 1;
}

static void
a_slow_load_gives_its_buffer_back(void)
{
    volatile char *buffer = memory_new(BUFFER_BYTES);
    char *volatile neighbour = memory_new(BUFFER_BYTES); /* or free() would shrink the heap */
    const uintptr_t middle = (uintptr_t) buffer + BUFFER_BYTES / 2;

    buffer[BUFFER_BYTES / 2] = 1;
    heap_trim_after_loads();
    usleep(500000);
    work(60);
    for (int step = 0; step < 12; step++) {
        usleep(250000);
        work(2);
    }
    check(is_resident(middle));
    free((void *) (uintptr_t) buffer);
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) /* with their own allocators */
    for (int waited_s = 0; is_resident(middle); waited_s++)
        check(waited_s < 60 && sleep(1) == 0);
#endif
    free(neighbour);
}

static const struct test tests[] = {
    { "a load that ends slowly gives its buffers back, too", a_slow_load_gives_its_buffer_back },
};

TEST_MAIN(tests)
