#ifndef ACTORS_RUNTIME_DURATIONS_H
#define ACTORS_RUNTIME_DURATIONS_H

/*
 * durations - a histogram of how long something took, for the metrics.  A zeroed struct is empty.
 */

#include "base/bytes.h"

#include <stdint.h>

enum { DURATION_BUCKETS = 12 };

struct durations {
    uint64_t buckets[DURATION_BUCKETS]; /* not cumulative */
    uint64_t count, sum_ns;
};

void durations_add(struct durations *, uint64_t took_ns);

/* Append packed COUNTERs: for the name "answer", answers_within, answer_ns and answers. */
void durations_pack(const struct durations *, const char *name, const char *subject,
    struct bytes *into);

/* Append one packed COUNTER. */
void counter_pack(struct bytes *into, const char *name, const char *subject, const char *label,
    uint64_t value);

#endif
