#include "conf/places.h"

#include "base/memory.h"
#include "base/names/path.h"

/*
 * The device, the mounted directory, and the path below the mount point.
 */
static char *
in_file_system(const struct mounts *mounts, const char *name)
{
    const struct mount *mount = mounts_find(mounts, name);
    const char *below =
        mount && strcmp(mount->point, "/") != 0 ? name + strlen(mount->point) : name;

    if (!mount)
        return memory_print("/?%s", name);
    return memory_print("/%s%s%s", mount->device, strcmp(mount->root, "/") == 0 ? "" : mount->root,
        strcmp(below, "/") == 0 ? "" : below);
}

void
location_find(struct location *self, const char *path, const char *home)
{
    struct mounts mounts;
    char *home_name;

    mounts_read(&mounts);
    home_name = mounts_resolve(&mounts, home, "/");
    self->name = mounts_resolve(&mounts, path, home_name);
    self->mounted = in_file_system(&mounts, self->name);
    free(home_name);
    mounts_free(&mounts);
}

void
location_fini(struct location *self)
{
    free(self->name);
    free(self->mounted);
    *self = (struct location){ NULL, NULL };
}

static enum relation
by_name(const char *a, const char *b)
{
    if (strcmp(a, b) == 0)
        return SAME;
    if (path_is_under(view_of(a), view_of(b)))
        return INSIDE;
    return path_is_under(view_of(b), view_of(a)) ? AROUND : APART;
}

enum relation
location_compare(const struct location *a, const struct location *b)
{
    const enum relation relation = by_name(a->name, b->name);

    return relation == APART ? by_name(a->mounted, b->mounted) : relation;
}
