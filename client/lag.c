#include "client/lag.h"

#include <string.h>

bool
lag_is_well(const struct knarr_lag *lag, uint64_t max_lag_ms)
{
    if (strcmp(lag->state, "down") == 0 || strcmp(lag->state, "stalled") == 0)
        return false;
    return max_lag_ms == 0 || lag->lag_ms <= max_lag_ms || strcmp(lag->state, "filling") == 0;
}
