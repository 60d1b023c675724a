#include "gateway/metrics/s3_requests.h"

#include "conf/gateway/excerpt.h"
#include "gateway/metrics/exposition.h"
#include "gateway/metrics/traffic.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

static const char *const *operations;
static size_t operation_count;
static _Atomic uint64_t (*counts)[STATUS_COUNT]; /* the last row is for unknown operations */

void
s3_requests_open(int fd, const char *const *names, size_t count)
{
    void *memory = mmap(NULL, GATEWAY_COUNTERS_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    assert((count + 1) * sizeof *counts <= GATEWAY_COUNTERS_BYTES);
    operations = names;
    operation_count = count;
    counts = memory != MAP_FAILED ? memory : NULL;
    close(fd);
}

void
s3_requests_count(size_t operation, int status)
{
    if (counts)
        counts[operation][(status ? status : CLIENT_LEFT) - STATUS_FIRST]++;
}

void
s3_requests_print(struct bytes *out)
{
    static const char name[] = "knarr_s3_requests_total";
    char operation[64], status[12];

    exposition_metric(out, name, "counter",
        "S3 requests that have ended. Status 499: the client left before the answer.");
    for (size_t i = 0; counts && i <= operation_count; i++) {
        const char *names = i < operation_count ? operations[i] : "Other";

        snprintf(operation, sizeof operation, "%.*s", (int) strcspn(names, " "), names);
        for (int s = 0; s < STATUS_COUNT; s++)
            if (counts[i][s] > 0) {
                snprintf(status, sizeof status, "%d", STATUS_FIRST + s);
                exposition_sample(out, name, (double) counts[i][s], "operation", operation,
                    "status", status, NULL);
            }
    }
}
