#include "actors/policy/shared_disk.h"

#include "actors/policy/rules.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/placeholder.h"

static bool
is_on_disk_of(const struct conf *conf, const char *path, const struct resolved_path *other)
{
    [[gnu::cleanup(resolved_path_fini)]] struct resolved_path resolved = {};

    if (path)
        resolved_path_init(&resolved, path, conf->workspace);
    return resolved_path_shares_disk(&resolved, other);
}

bool
folder_shares_disk_with_backups(const struct conf *conf, const struct conf_folder *folder,
    uint64_t present)
{
    AUTO_FREE char *file = memory_print("%s/file", folder->target);
    const uint64_t backups = rules_backups(conf, file, PLACEHOLDER_ABOVE_BYTES + 1);
    [[gnu::cleanup(resolved_path_fini)]] struct resolved_path top = {};

    if (!conf_takes_placeholders(conf, folder) || backups == 0 || backups & ~present)
        return false;
    resolved_path_init(&top, folder->path, conf->workspace);
    for (size_t b = 0; b < conf->backup_count; b++)
        if (backups >> b & 1 && !is_on_disk_of(conf, conf->backups[b].resolved.name, &top))
            return false;
    return true;
}
