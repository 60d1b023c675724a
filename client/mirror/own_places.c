#include "client/mirror/own_places.h"

#include "base/memory.h"
#include "base/names/path.h"
#include "conf/places.h"

#include <stdlib.h>

/* Return true if the directory has the marker of a primary or a backup.  Needs no configuration. */
static bool
is_place(struct view directory)
{
    char *marker = memory_print("%.*s/" INTERNAL_PREFIX "-place", VIEW(directory));
    const bool has_marker = places_exists(marker);

    free(marker);
    return has_marker;
}

bool
own_places_have(const char *directory)
{
    const struct view name = view_of(local_name(directory));

    return is_place(view_of(directory)) || view_is(name, INTERNAL_PREFIX) ||
        view_begins(name, INTERNAL_PREFIX ".old-") || view_is(name, HASH_CACHE_DIRECTORY);
}

bool
own_places_leave_out(struct copy_plan *self, const struct copy_item *item)
{
    char *path;
    bool is_own;

    if (!self->is_upload || (!item->is_directory && !item->is_secret))
        return false;
    path = copy_path(self, item);
    is_own = item->is_secret || own_places_have(path);
    if (is_own) {
        frontend_notice(self->frontend, "%s is left out: %s", path,
            item->is_secret ? "it contains knarr's secret keys or settings"
                            : "the directory belongs to knarr");
    }
    free(path);
    return is_own;
}

bool
own_places_contain_target(const struct copy_plan *self)
{
    char *top = realpath(self->directory, NULL), target[PATH_BYTES_MAX + 1];
    struct report report;
    bool contains = false;

    if (top && self->frontend->find_path(self->uri, target, &report) == DONE)
        for (struct view above = view_of(top); above.length > 1; above = path_parent(above))
            contains |= is_place(above) &&
                (!top[above.length] || path_is_under(view_of(target), view_of(top + above.length)));
    free(top);
    return contains;
}
