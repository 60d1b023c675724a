#include "client/backups/lag.h"

#include <string.h>

bool
lag_is_away(const struct knarr_backup_status *lag)
{
    return strcmp(lag->state, "away") == 0;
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
