#include "tests/sim/runtime/process.h"

#include <inttypes.h>
#include <malloc.h>
#include <setjmp.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <stdnoreturn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#if defined __SANITIZE_ADDRESS__ || defined __SANITIZE_THREAD__
enum { FORKS = true };
#else
enum { FORKS = false };
#endif

enum {
    HEAP_BYTES = 256 << 20, /* address space; the pages that servers use stay allocated */
    REGIONS_MAX = 256,
    SIGNAL_STACK_BYTES = 64 << 10,
};

/* The private writable memory of this process, except the stack and the heap. */
static struct region {
    char *at;
    size_t bytes;
} regions[REGIONS_MAX];

static size_t region_count;
static char *heap, *heap_end;
static char *copy; /* of the regions, and then of the heap */
static sigjmp_buf beginning;
static bool is_inside;

/* ---- memory --------------------------------------------------------------------------------- */

static void *
shared_new(size_t bytes)
{
    void *found = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
        MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

    if (found == MAP_FAILED) {
        perror("memory for a simulated process");
        exit(2);
    }
    return found;
}

static void
find_regions(void)
{
    FILE *maps = fopen("/proc/self/maps", "re");
    char line[512], access[8], name[256];
    uintptr_t from, to;

    while (maps && fgets(line, sizeof line, maps)) {
        *name = '\0';
        sscanf(line, "%" SCNxPTR "-%" SCNxPTR " %7s %*s %*s %*s %255s", &from, &to, access, name);
        if (strcmp(access, "rw-p") != 0 || strcmp(name, "[stack]") == 0)
            continue;
        if (strcmp(name, "[heap]") == 0)
            heap = (char *) from;
        else if (region_count < REGIONS_MAX)
            regions[region_count++] = (struct region){ (char *) from, to - from };
    }
    if (!heap || region_count == REGIONS_MAX) {
        fprintf(stderr, "/proc/self/maps is not as expected\n");
        exit(2);
    }
    fclose(maps);
}

/* Return the bytes of the heap that must be saved.  Only the end of the heap is certainly free. */
static size_t
heap_used(void)
{
    return (size_t) (heap_end - heap) - mallinfo2().keepcost + sizeof(max_align_t);
}

static void
save(size_t heap_bytes)
{
    char *to = copy;

    for (size_t i = 0; i < region_count; i++) {
        memcpy(to, regions[i].at, regions[i].bytes);
        to += regions[i].bytes;
    }
    memcpy(to, heap, heap_bytes);
}

static void
restore(size_t heap_bytes)
{
    const struct region *const end = regions + region_count;
    const char *from = copy;

    for (const struct region *region = regions; region < end; region++) {
        memcpy(region->at, from, region->bytes);
        from += region->bytes;
    }
    memcpy(heap, from, heap_bytes);
}

/* ---- ending ---------------------------------------------------------------------------------- */

/* End the simulated process at any point. */
static noreturn void
end(int status)
{
    is_inside = false;
    siglongjmp(beginning, status + 1);
}

static void
on_signal(int number)
{
    if (is_inside)
        end(W_EXITCODE(0, number));
    signal(number, SIG_DFL); /* the signal then occurs again */
}

/* Replace libc's function. */
void
_exit(int status)
{
    if (is_inside)
        end(W_EXITCODE(status & 0xff, 0));
    for (;;)
        syscall(SYS_exit_group, status);
}

static void
catch_signals(void)
{
    static const int numbers[] = { SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPROF, SIGSEGV };
    const struct sigaction action = { .sa_handler = on_signal, .sa_flags = SA_ONSTACK };
    const stack_t stack = { .ss_sp = shared_new(SIGNAL_STACK_BYTES),
        .ss_size = SIGNAL_STACK_BYTES };

    sigaltstack(&stack, NULL);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        sigaction(numbers[i], &action, NULL);
}

/* Drop pending signals, and close open descriptors. */
static void
drop_rest(int first_fd, const sigset_t *mask)
{
    const struct timespec now = { 0 };
    sigset_t all;

    setitimer(ITIMER_PROF, &(struct itimerval){ 0 }, NULL);
    sigfillset(&all);
    while (sigtimedwait(&all, NULL, &now) > 0)
        continue;
    sigprocmask(SIG_SETMASK, mask, NULL);
    close_range((unsigned) first_fd, ~0U, 0);
}

/* ---- running --------------------------------------------------------------------------------- */

void
process_open(void)
{
    void *volatile all;

    if (FORKS)
        return;
    /* From now on, malloc owns the whole heap, and neither grows nor shrinks the heap. */
    mallopt(M_MMAP_MAX, 0);
    mallopt(M_TRIM_THRESHOLD, 2 * HEAP_BYTES);
    all = malloc(HEAP_BYTES);
    free(all);
    heap_end = sbrk(0);
    find_regions();
    copy = shared_new(2 * (size_t) HEAP_BYTES);
    catch_signals();
}

static int
run_forked(void (*program)(void))
{
    const pid_t pid = fork();
    int status;

    if (pid == 0)
        program();
    waitpid(pid, &status, 0);
    return status;
}

static int
run_here(void (*program)(void))
{
    const int first_fd = dup(STDIN_FILENO);
    const size_t heap_bytes = heap_used();
    sigset_t mask;
    int ended;

    sigprocmask(SIG_SETMASK, NULL, &mask);
    save(heap_bytes);
    ended = sigsetjmp(beginning, false);
    if (ended == 0) {
        is_inside = true;
        program();
    }
    if (sbrk(0) != heap_end && brk(heap_end) != 0)
        abort();
    restore(heap_bytes);
    drop_rest(first_fd, &mask);
    return ended - 1;
}

int
process_run(void (*program)(void))
{
    return FORKS ? run_forked(program) : run_here(program);
}
