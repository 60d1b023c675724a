#include "conf/places.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/rights.h"
#include <dirent.h>
#include <errno.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* Join the device, the mounted directory, and the path below the mount point. */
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

/* The mount table does not show whether such a program has its cache turned on. */
static bool
is_cloud_mount(const struct mount *mount)
{
    static const char *const types[] = { "fuse.rclone", "fuse.google-drive-ocamlfuse",
        "fuse.onedriver", "fuse.s3ql" };

    for (size_t i = 0; mount && i < sizeof types / sizeof *types; i++)
        if (strcmp(mount->type, types[i]) == 0)
            return true;
    return false;
}

void
resolved_path_init(struct resolved_path *self, const char *path, const char *home)
{
    struct mounts mounts;
    char *home_name;

    mounts_read(&mounts);
    home_name = mounts_resolve(&mounts, home, "/");
    self->name = mounts_resolve(&mounts, path, home_name);
    self->mounted = in_file_system(&mounts, self->name);
    self->is_in_cloud_mount = is_cloud_mount(mounts_find(&mounts, self->name));
    free(home_name);
    mounts_free(&mounts);
}

void
resolved_path_fini(struct resolved_path *self)
{
    free(self->name);
    free(self->mounted);
    *self = (struct resolved_path){ .name = NULL };
}

bool
places_is_public(const char *directory)
{
    AUTO_FREE char *name = realpath(directory, nullptr);
    [[gnu::cleanup(mounts_free)]] struct mounts mounts = {};

    if (!name || !rights_are_public(name, S_IXOTH))
        return false;
    mounts_read(&mounts);
    const struct mount *mount = mounts_find(&mounts, name);

    return !mount || !mount->is_private;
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
resolved_path_compare(const struct resolved_path *a, const struct resolved_path *b)
{
    const enum relation relation = by_name(a->name, b->name);

    return relation == APART ? by_name(a->mounted, b->mounted) : relation;
}

/* ---- the mount table ------------------------------------------------------------------------- */

/* Decode the octal escapes of /proc/self/mountinfo in place. */
static void
unescape(char *text)
{
    char *to = text;

    for (const char *from = text; *from; from++) {
        unsigned byte;

        if (from[0] == '\\' && sscanf(from, "\\%3o", &byte) == 1) {
            *to++ = (char) byte;
            from += 3;
        } else {
            *to++ = *from;
        }
    }
    *to = '\0';
}

void
mounts_read(struct mounts *self)
{
    FILE *table = fopen("/proc/self/mountinfo", "re");
    char line[16384], device[32], root[4097], point[4097], type[64];

    *self = (struct mounts){ NULL, 0 };
    while (table && fgets(line, sizeof line, table)) {
        const char *separator = strstr(line, " - "); /* after the optional fields */

        if (sscanf(line, "%*d %*d %31s %4096s %4096s", device, root, point) != 3 || !separator ||
            sscanf(separator, " - %63s", type) != 1)
            continue;
        unescape(root);
        unescape(point);
        self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
        self->at[self->count++] = (struct mount){
            .device = memory_copy(device, strlen(device)),
            .root = memory_copy(root, strlen(root)),
            .point = memory_copy(point, strlen(point)),
            .type = memory_copy(type, strlen(type)),
            .is_private = strstr(separator, ",user_id=") && !strstr(separator, ",allow_other"),
        };
    }
    if (table)
        fclose(table);
}

/*
 * Find the longest matching mount point.  Of equal mount points, the last hides the earlier mounts.
 */
const struct mount *
mounts_find(const struct mounts *self, const char *path)
{
    const struct mount *best = NULL;

    for (size_t i = 0; i < self->count; i++) {
        const char *point = self->at[i].point;

        if ((strcmp(path, point) == 0 || path_is_under(view_of(path), view_of(point))) &&
            (!best || strlen(point) >= strlen(best->point)))
            best = &self->at[i];
    }
    return best;
}

void
mounts_free(struct mounts *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free(self->at[i].device);
        free(self->at[i].root);
        free(self->at[i].point);
        free(self->at[i].type);
    }
    free(self->at);
    *self = (struct mounts){ NULL, 0 };
}

/* ---- paths ----------------------------------------------------------------------------------- */

#define SERVICE_DIRECTORY "/var/lib/knarr"

static char *
home_of(struct view user)
{
    const char *home = user.length ? NULL : getenv("HOME");
    char *name = view_dup(user);
    const struct passwd *entry = user.length ? getpwnam(name) : getpwuid(getuid());

    free(name);
    if (home && *home == '/')
        return memory_print("%s", home);
    return entry ? memory_print("%s", entry->pw_dir) : NULL;
}

/* Remove "." and empty parts. Only the file system can resolve "..". */
static char *
normalise(const char *path)
{
    struct view rest = view_of(path), part;
    char *normalised = memory_new(rest.length + 2);
    size_t length = 0;

    while (path_next(&rest, &part)) {
        if (part.length == 0 || view_is(part, "."))
            continue;
        normalised[length++] = '/';
        memcpy(normalised + length, part.at, part.length);
        length += part.length;
    }
    if (length == 0)
        normalised[0] = '/';
    return normalised;
}

static bool
has_parent_part(const char *path)
{
    struct view rest = view_of(path), part;

    while (path_next(&rest, &part))
        if (view_is(part, ".."))
            return true;
    return false;
}

/*
 * Resolve each ".." in a path.  `base` is the start of the path: the working directory or a home
 * directory.
 */
static char *
without_parents(const char *path, const char *base)
{
    struct resolved_path resolved;
    char *name;

    resolved_path_init(&resolved, path, base);
    name = memory_copy(resolved.name, strlen(resolved.name));
    resolved_path_fini(&resolved);
    return name;
}

char *
places_absolute(const char *path)
{
    size_t user = path[0] == '~' ? strcspn(path, "/") - 1 : 0;
    char *base, *joined, *normalised;

    if (path[0] == '~')
        base = home_of((struct view){ path + 1, user });
    else
        base = path[0] == '/' ? memory_print("/") : getcwd(NULL, 0);
    if (!base)
        return NULL;
    joined = memory_print("%s/%s", base, path[0] == '~' ? path + 1 + user : path);
    normalised = has_parent_part(joined) ? without_parents(joined, base) : normalise(joined);
    free(base);
    free(joined);
    return normalised;
}

char *
places_given(const char *file, const char *path)
{
    const bool is_home = path[0] == '~' && (path[1] == '/' || path[1] == '\0');
    char *below, *absolute;

    if (strcmp(file, SERVICE_CONF) != 0 || path[0] == '/' || (path[0] == '~' && !is_home))
        return places_absolute(path);
    below = memory_print(SERVICE_DIRECTORY "/%s", path + is_home);
    absolute = places_absolute(below);
    free(below);
    return absolute;
}

bool
places_exists(const char *path)
{
    struct stat about;

    return lstat(path, &about) == 0;
}

char *
places_below(const char *directory, const char *path)
{
    return memory_print("%s/%s", strcmp(directory, "/") == 0 ? "" : directory, path);
}

char *
places_default_primary(const char *workspace)
{
    return places_below(workspace, "viking");
}

char *
places_default_backup(const char *workspace, const char *name)
{
    return memory_print("%s/_backups/%s", strcmp(workspace, "/") == 0 ? "" : workspace, name);
}

/* A path that is resolved part by part, as in the kernel. */
struct walk {
    const struct mounts *mounts;
    const struct mount *root, *home; /* the file systems on which links are followed */
    char *at;                        /* the resolved part, without links */
    char *rest;                      /* the remaining part: "" or "/..." */
    unsigned links;
};

enum { LINKS_MAX = 40, TARGET_BYTES_MAX = 4096 };

/* If the new last part is a link, remove the part and continue with the target of the link. */
static void
follow(struct walk *self, size_t length_before)
{
    const struct mount *mount = mounts_find(self->mounts, self->at);
    char target[TARGET_BYTES_MAX];
    ssize_t length = -1;
    char *rest;

    if (mount == self->root || mount == self->home)
        length = readlink(self->at, target, sizeof target);
    if (length < 0 || ++self->links > LINKS_MAX)
        return;
    self->at[target[0] == '/' ? 0 : length_before] = '\0';
    rest = memory_print("/%.*s%s", (int) length, target, self->rest);
    free(self->rest);
    self->rest = rest;
}

static void
walk_part(struct walk *self, struct view part)
{
    size_t length = strlen(self->at);

    if (part.length == 0 || view_is(part, "."))
        return;
    if (view_is(part, "..")) {
        char *slash = strrchr(self->at, '/');

        if (slash)
            *slash = '\0';
        return;
    }
    self->at = memory_resize(self->at, length + part.length + 2);
    self->at[length] = '/';
    memcpy(self->at + length + 1, part.at, part.length);
    self->at[length + 1 + part.length] = '\0';
}

char *
mounts_resolve(const struct mounts *mounts, const char *path, const char *home)
{
    struct walk walk = {
        .mounts = mounts,
        .root = mounts_find(mounts, "/"),
        .home = mounts_find(mounts, home),
        .at = memory_copy("", 0),
        .rest = memory_copy(path, strlen(path)),
    };
    struct view part;

    for (;;) {
        struct view rest = view_of(walk.rest);
        size_t length = strlen(walk.at);

        if (!path_next(&rest, &part))
            break;
        walk_part(&walk, part);
        memmove(walk.rest, rest.at, rest.length + 1);
        if (strlen(walk.at) > length)
            follow(&walk, length);
    }
    free(walk.rest);
    if (walk.at[0] == '\0')
        return strcpy(memory_resize(walk.at, 2), "/");
    return walk.at;
}

/* ---- which disk ---------------------------------------------------------------------------- */

enum { DISK_NAME_BYTES = 64 };

/*
 * Return true for a partition.  In the kernel's tree of devices, the disk is the directory above
 * its partition.
 */
static bool
is_partition(const char *device)
{
    char *file = memory_print("/sys/dev/block/%s/partition", device);
    const bool exists = access(file, F_OK) == 0;

    free(file);
    return exists;
}

/* Replace an encrypted device or an LVM volume by the first device below.  False: there is none. */
static bool
find_below(char device[DISK_NAME_BYTES])
{
    char *path = memory_print("/sys/dev/block/%s/slaves", device), *file = NULL;
    DIR *slaves = opendir(path);
    struct dirent *entry = NULL;
    FILE *number = NULL;
    bool is_found;

    while (slaves && (entry = readdir(slaves)) && entry->d_name[0] == '.')
        ;
    if (entry) {
        file = memory_print("%s/%s/dev", path, entry->d_name);
        number = fopen(file, "re");
    }
    is_found = number && fscanf(number, "%63s", device) == 1;
    if (number)
        fclose(number);
    if (slaves)
        closedir(slaves);
    free(file);
    free(path);
    return is_found;
}

static void
disk_of(const struct resolved_path *resolved, char name[DISK_NAME_BYTES])
{
    char target[PATH_BYTES_MAX], *link;
    ssize_t length;

    snprintf(name, DISK_NAME_BYTES, "%.*s", (int) strcspn(resolved->mounted + 1, "/"),
        resolved->mounted + 1);
    for (unsigned depth = 0; depth < 8 && find_below(name); depth++)
        ;
    link = memory_print("/sys/dev/block/%s", name);
    length = readlink(link, target, sizeof target - 1);
    free(link);
    if (length <= 0)
        return; /* no disk, for example tmpfs: keep the device number */
    target[length] = '\0';
    if (is_partition(name))
        *strrchr(target, '/') = '\0';
    snprintf(name, DISK_NAME_BYTES, "%.60s", strrchr(target, '/') + 1);
}

bool
resolved_path_shares_disk(const struct resolved_path *a, const struct resolved_path *b)
{
    char name[DISK_NAME_BYTES], other[DISK_NAME_BYTES];

    if (!a->mounted || !b->mounted)
        return false;
    disk_of(a, name);
    disk_of(b, other);
    return strcmp(name, other) == 0;
}

static bool
is_write_denied(const char *path)
{
    return access(path, W_OK) != 0 && errno == EACCES;
}

/*
 * Test the rights to the lock, and to the workspace.  Before the first start there is no lock.  A
 * new disk belongs to root, and has no server.
 */
bool
places_has_other_owner(const char *workspace)
{
    char *lock = memory_print("%s/.knarr/lock", workspace);
    struct stat found;
    const bool is_foreign = stat(workspace, &found) == 0 && found.st_uid != getuid();
    const bool is_locked_out =
        is_foreign && (is_write_denied(lock) || (found.st_uid != 0 && is_write_denied(workspace)));

    free(lock);
    return is_locked_out;
}

uint64_t
places_disk_depth(const char *directory)
{
    struct stat below, above;
    uint64_t depth = 0;

    for (const char *slash = directory; (slash = strchr(slash, '/')) && slash[1]; slash++)
        depth++;
    if (stat(directory, &below) != 0)
        return 0;
    for (struct view path = view_of(directory); depth > 0; depth--) {
        path = path_parent(path);
        AUTO_FREE char *parent = view_dup(depth > 1 ? path : view_of("/"));

        if (stat(parent, &above) == 0 && above.st_dev != below.st_dev)
            break;
    }
    return depth;
}
