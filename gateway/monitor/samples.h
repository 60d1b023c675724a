#ifndef GATEWAY_MONITOR_SAMPLES_H
#define GATEWAY_MONITOR_SAMPLES_H

/*
 * samples - how far one backup has lagged during the last hour, and how fast it catches up. The
 * monitor (monitor.h) adds a sample every SAMPLE_MS, and the web page shows them.
 */

#include <stddef.h>
#include <stdint.h>

enum {
    SAMPLE_MS = 2000,
    SAMPLE_COUNT = 3600 * 1000 / SAMPLE_MS,
    RATE_SAMPLES = 60 * 1000 / SAMPLE_MS, /* for the rate: the last minute */
};

struct sample {
    uint64_t at_ms; /* clock_ms() */
    uint64_t lag_ms, pending, pending_bytes;
    uint64_t applied; /* since the server's start */
};

struct samples { /* a ring */
    struct sample at[SAMPLE_COUNT];
    size_t count; /* number of all samples so far */
};

struct rate {
    double changes_per_s;
    double bytes_per_s; /* speed of the shrinking backlog */
    double ends_in_s;   /* negative: unknown */
};

void samples_add(struct samples *, const struct sample *);
/* Repeat the newest sample for each SAMPLE_MS until this time. */
void samples_repeat(struct samples *, uint64_t until_ms);
/* Return an earlier sample, or NULL.  Step 0 is the newest sample. */
const struct sample *samples_back(const struct samples *, size_t steps);

struct rate samples_rate(const struct samples *);

#endif
