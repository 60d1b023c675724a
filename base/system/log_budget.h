#ifndef BASE_SYSTEM_LOG_BUDGET_H
#define BASE_SYSTEM_LOG_BUDGET_H

/*
 * log_budget - limits the lines that unauthenticated clients can cause, so that a flood cannot fill
 * the disk.
 *
 * In each minute, the first LOG_ADDRESSES_MAX addresses get a few lines each. So one noisy address
 * cannot hide the others.
 */

#include <stdbool.h>
#include <stdint.h>

enum { LOG_ADDRESSES_MAX = 100 };

struct log_budget { /* begins with zeros; for any thread */
    uint64_t until_ms;
    uint64_t addresses[LOG_ADDRESSES_MAX]; /* hashes */
    unsigned lines[LOG_ADDRESSES_MAX];
};

/* True if the address may have another line. */
bool log_budget_take(struct log_budget *, const char *address, unsigned lines_per_minute);

#endif
