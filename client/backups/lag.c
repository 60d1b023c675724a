#include "client/backups/lag.h"

#include <string.h>

static bool
is_in(const struct knarr_lag *lag, const char *state)
{
    return strcmp(lag->state, state) == 0;
}

bool
lag_is_away(const struct knarr_lag *lag)
{
    return is_in(lag, "away");
}

bool
lag_is_well(const struct knarr_lag *lag, uint64_t max_lag_ms)
{
    if (lag->kind && strcmp(lag->kind, "standby") == 0 && *lag->gap)
        return false;
    if (is_in(lag, "down") || is_in(lag, "stalled") || lag->quarantined + lag->dead > 0 ||
        (lag->findings && *lag->findings))
        return false;
    return max_lag_ms == 0 || lag->lag_ms <= max_lag_ms || is_in(lag, "filling") ||
        lag_is_away(lag);
}

const char *
lag_gap(const struct knarr_lag *lag, uint64_t max_lag_ms)
{
    if (*lag->gap)
        return lag->gap;
    if (is_in(lag, "down"))
        return "is down";
    if (lag_is_away(lag))
        return "is away";
    if (is_in(lag, "stalled") || lag->quarantined + lag->dead > 0)
        return "lacks files that failed";
    if (lag->pending == 0 || (max_lag_ms > 0 ? lag->lag_ms <= max_lag_ms : is_in(lag, "syncing")))
        return "";
    return is_in(lag, "paused") ? "is paused and lacks changes" : "is behind";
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
