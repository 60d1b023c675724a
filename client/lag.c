#include "client/lag.h"

#include <string.h>

bool
lag_is_well(const struct knarr_lag *lag, uint64_t max_lag_ms)
{
    if (strcmp(lag->state, "down") == 0 || strcmp(lag->state, "stalled") == 0)
        return false;
    return max_lag_ms == 0 || lag->lag_ms <= max_lag_ms || strcmp(lag->state, "filling") == 0;
}

static const struct {
    const char *ours, *theirs;
} ops[] = {
    { "put", "SyncFile" },
    { "mkdir", "Mkdir" },
    { "remove", "Remove" },
    { "remove_tree", "RemoveAll" },
    { "rename", "Rename" },
    { "chmod", "Chmod" },
};

const char *
lag_op_for_openviking(const char *op)
{
    for (size_t i = 0; i < sizeof ops / sizeof *ops; i++)
        if (strcmp(op, ops[i].ours) == 0)
            return ops[i].theirs;
    return op;
}
