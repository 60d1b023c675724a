#include "gateway/server/presence.h"

#include "base/outcome.h"

#include <string.h>

static bool
on_entry(void *presence, const struct knarr_entry *entry)
{
    *(enum presence *) presence = entry->is_directory ? IS_DIRECTORY : IS_FILE;
    return true;
}

enum presence
presence_of(struct knarr *knarr, const char *uri, struct knarr_result *result)
{
    enum presence presence = IS_ABSENT;

    if (knarr_stat(knarr, uri, on_entry, &presence, result) != KNARR_DONE &&
        strcmp(result->cause, cause_name(CAUSE_NOT_FOUND)) != 0)
        return IS_UNKNOWN;
    knarr_result_clear(result);
    return presence;
}
