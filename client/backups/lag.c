#include "client/backups/lag.h"

#include "base/memory.h"

#include <string.h>

bool
lag_is_away(const struct knarr_backup_status *lag)
{
    return strcmp(lag->state, "away") == 0;
}

char **
lag_served(const struct knarr_backup_status *lag)
{
    const size_t length = strlen(lag->served), slots = length / 2 + 2;
    char **names = memory_new(slots * sizeof *names + length + 1);
    char *text = memcpy(names + slots, lag->served, length), *rest;

    for (size_t i = 0; i == 0 || names[i - 1]; i++)
        names[i] = strtok_r(i == 0 ? text : nullptr, ", ", &rest);
    return names;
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
