#include "cli/knarrd/restore/foreign.h"

#include "backends/shorthand.h"
#include "base/names/uri.h"

#include <string.h>

static bool
on_found(void *context, const char *name, const struct entry *entry)
{
    bool *is_account = context;

    *is_account |= name_shows_account(view_of(name), entry->is_directory);
    return !*is_account;
}

bool
foreign_is(const struct backend_kind *kind, struct backend *backend, const struct walk *walk)
{
    struct report untold;
    bool is_account = false;

    if (strchr(walk->path + 1, '/'))
        return false;
    if (!walk->entry.is_directory)
        return true;
    return backend_each(kind, backend, walk->path, on_found, &is_account, &untold) == DONE &&
        !is_account;
}
