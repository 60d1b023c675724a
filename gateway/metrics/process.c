#include "gateway/metrics/process.h"

#include "base/disk.h"
#include "gateway/metrics/exposition.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

enum { START_FIELD = 22, RESIDENT_FIELD = 24 }; /* proc(5), stat */

/*
 * Return the rest of the line, from field `wanted` on.  Field 2 is the name, which may contain
 * spaces.
 */
static const char *
field(const char *stat, int wanted)
{
    const char *at = strrchr(stat, ')');

    for (int i = 2; at && i < wanted; i++) {
        at = strchr(at, ' ');
        at += at != NULL;
    }
    return at;
}

static double
seconds_since_boot(void)
{
    struct timespec now;

    clock_gettime(CLOCK_BOOTTIME, &now);
    return (double) now.tv_sec + (double) now.tv_nsec / 1e9;
}

static void
gauge(struct bytes *out, const char *name, const char *help, double value)
{
    exposition_metric(out, name, "gauge", help);
    exposition_sample(out, name, value, NULL);
}

static void
print_stat(struct bytes *out)
{
    FILE *file = fopen("/proc/self/stat", "re");
    char stat[1024] = "";
    long long started = 0, pages = 0;
    const char *at;

    if (!file)
        return;
    if (fgets(stat, sizeof stat, file) && (at = field(stat, START_FIELD)))
        sscanf(at, "%lld", &started);
    if ((at = field(stat, RESIDENT_FIELD)))
        sscanf(at, "%lld", &pages);
    fclose(file);
    gauge(out, "process_resident_memory_bytes", "Memory of the gateway.",
        (double) pages * (double) sysconf(_SC_PAGESIZE));
    gauge(out, "process_start_time_seconds", "When the gateway started, since the epoch.",
        (double) time(NULL) - seconds_since_boot() +
            (double) started / (double) sysconf(_SC_CLK_TCK));
}

static double
count_files(void)
{
    const int dir = disk->openat(AT_FDCWD, "/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    void *stream = NULL;
    unsigned char type;
    const char *name;
    double count = 0;

    while (dir >= 0 && disk->list(dir, &stream, &name, &type) > 0)
        count++;
    if (dir >= 0)
        disk->close(dir);
    return count;
}

void
process_print(struct bytes *out)
{
    static const char cpu[] = "process_cpu_seconds_total";
    struct timespec used;
    struct rlimit files;

    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
    exposition_metric(out, cpu, "counter", "Processor time of the gateway.");
    exposition_sample(out, cpu, (double) used.tv_sec + (double) used.tv_nsec / 1e9, NULL);
    print_stat(out);
    gauge(out, "process_open_fds", "Open file descriptors of the gateway.", count_files());
    if (getrlimit(RLIMIT_NOFILE, &files) == 0)
        gauge(out, "process_max_fds", "Largest number of open file descriptors.",
            (double) files.rlim_cur);
}
