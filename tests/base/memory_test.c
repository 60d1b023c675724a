#include "base/memory.h"

#include "tests/check.h"

#include <sys/resource.h>

enum { BUFFERS = 8, BUFFER_BYTES = 1 << 20 };

static long
faults_of_a_round(void)
{
    struct rusage before, after;
    char *volatile buffers[BUFFERS];

    getrusage(RUSAGE_SELF, &before);
    for (size_t i = 0; i < BUFFERS; i++)
        buffers[i] = memory_new(BUFFER_BYTES);
    for (size_t i = 0; i < BUFFERS; i++)
        for (size_t at = 0; at < BUFFER_BYTES; at += 4096)
            buffers[i][at] = 1;
    for (size_t i = 0; i < BUFFERS; i++)
        free(buffers[i]);
    getrusage(RUSAGE_SELF, &after);
    return after.ru_minflt - before.ru_minflt;
}

/* A sanitizer has its own allocator. */
static void
freed_buffers_are_used_again(void)
{
    const long first = faults_of_a_round();

    memory_keep_freed(32 << 20);
    faults_of_a_round();
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    (void) first;
#else
    check(faults_of_a_round() <= first / 4);
#endif
}

static const struct test tests[] = {
    { "freed buffers are used again without page faults", freed_buffers_are_used_again },
};

TEST_MAIN(tests)
