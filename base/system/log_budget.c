#include "base/system/log_budget.h"

#include "base/clock.h"
#include "base/log.h"

#include <pthread.h>
#include <string.h>
#include <xxhash.h>

enum { MINUTE_MS = 60000 };

bool
log_budget_take(struct log_budget *self, const char *address, unsigned lines_per_minute)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    const uint64_t hash = XXH3_64bits(address, strlen(address));
    size_t i = 0;
    bool is_allowed;

    pthread_mutex_lock(&mutex);
    if (clock_ms() >= self->until_ms)
        *self = (struct log_budget){ .until_ms = clock_ms() + MINUTE_MS };
    while (i < LOG_ADDRESSES_MAX && self->lines[i] > 0 && self->addresses[i] != hash)
        i++;
    is_allowed = i < LOG_ADDRESSES_MAX && self->lines[i] < lines_per_minute;
    if (is_allowed) {
        self->addresses[i] = hash;
        if (self->lines[i]++ == 0 && i == LOG_ADDRESSES_MAX - 1)
            LOG(WARN, "refusals_omitted", "after_addresses=%d", LOG_ADDRESSES_MAX);
    }
    pthread_mutex_unlock(&mutex);
    return is_allowed;
}
