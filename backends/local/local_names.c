/*
 * local_names - file systems where several names lead to one file. exFAT, FAT, SMB and macOS do not
 * distinguish `Notes` from `notes`. Some file systems do not distinguish é from e with a combining
 * accent.
 *
 * On such a file system, a path may lead to a different file. So before a path is used, each part
 * is compared with the listing of the parent directory. A file whose name collides is refused with
 * an explanation. The existing file is not replaced, removed or read under the wrong name.
 *
 * Listing a directory for each name would be slow. So the hashes of all listed names are cached for
 * KNOWN_MS. A removed or moved name leaves the cache at once.
 *
 * The end of the file explains why a file system has refused a name.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <strings.h>
#include <xxhash.h>

enum { KNOWN_MAX = 1 << 16, KNOWN_MS = 1000 };
enum { FULL_DIRECTORY_MIN_BYTES = 16 << 10, ROOM_MIN_BYTES = 1 << 20 };

struct known_names {
    uint64_t since_ns;
    uint64_t known[KNOWN_MAX]; /* hashes of whole paths, indexed by hash */
};

static uint64_t
hash_of(struct view directory, struct view name)
{
    return XXH3_64bits_withSeed(name.at, name.length, XXH3_64bits(directory.at, directory.length));
}

static void
remember(struct known_names *names, uint64_t hash)
{
    names->known[hash % KNOWN_MAX] = hash;
}

void
names_forget(struct backend *self, const char *path)
{
    const char *name = path ? name_of(path) : NULL;
    uint64_t hash;

    if (!self->names)
        return;
    if (!path) {
        memset(self->names->known, 0, sizeof self->names->known);
        return;
    }
    hash = hash_of((struct view){ path, (size_t) (name - 1 - path) }, view_of(name));
    self->names->known[hash % KNOWN_MAX] = 0;
}

static struct known_names *
names_of(struct backend *self)
{
    if (!self->names)
        self->names = memory_new(sizeof *self->names);
    if (clock_ns() - self->names->since_ns > KNOWN_MS * UINT64_C(1000000)) {
        names_forget(self, NULL);
        self->names->since_ns = clock_ns();
    }
    return self->names;
}

/*
 * Return 0 if the directory has exactly this name, and ENOENT if not; `other` is then the colliding
 * name, or "". Any other number is the error of the listing.
 */
static int
find_listed(struct known_names *names, int dir, struct view directory, const char *wanted,
    char other[NAME_BYTES_MAX + 1])
{
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more;

    other[0] = '\0';
    while ((more = disk->list(dir, &stream, &name, &type)) > 0) {
        remember(names, hash_of(directory, view_of(name)));
        if (strcmp(name, wanted) == 0)
            break;
        if (strcasecmp(name, wanted) == 0)
            snprintf(other, NAME_BYTES_MAX + 1, "%s", name);
    }
    disk->list_end(&stream);
    return more > 0 ? 0 : more == 0 ? ENOENT : errno;
}

/* Check one name of a path, like names_check(). */
static int
check_name(struct backend *self, int dir, struct view directory, const char *name,
    char other[NAME_BYTES_MAX + 1])
{
    struct known_names *names = names_of(self);
    const uint64_t hash = hash_of(directory, view_of(name));
    struct stat found;

    if (names->known[hash % KNOWN_MAX] == hash || disk->statat(dir, name, &found) != 0)
        return 0;
    return find_listed(names, dir, directory, name, other);
}

int
names_check(struct backend *self, const char *path, char *other)
{
    int dir = self->root;
    const char *at = path;
    int error = 0;

    while (self->limits.folds_names && dir >= 0 && at[1] && error == 0) {
        const size_t length = strcspn(at + 1, "/");
        const struct view directory = { path, (size_t) (at - path) };
        char name[NAME_BYTES_MAX + 1], found[NAME_BYTES_MAX + 1];
        int below = -1;

        snprintf(name, sizeof name, "%.*s", (int) length, at + 1);
        error = check_name(self, dir, directory, name, found);
        if (error == ENOENT && other)
            snprintf(other, PATH_BYTES_MAX + 1, "%.*s/%s", VIEW(directory), found);
        at += 1 + length;
        if (*at && error == 0)
            below = disk->openat(dir, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
        if (dir != self->root)
            disk->close(dir);
        dir = below;
    }
    if (dir >= 0 && dir != self->root)
        disk->close(dir);
    return error;
}

static enum outcome
refuse(const struct backend *self, const char *path, const char *other, struct report *report)
{
    if (!*name_of(other))
        return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
            "%s: cannot keep %s: %.150s has a file whose name differs only in case or accents, and "
            "cannot tell the two apart",
            self->name, path_excerpt(path).text, self->place);
    return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
        "%s: cannot keep %s beside %s: %.60s cannot tell the two names apart", self->name,
        path_excerpt(path).text, path_excerpt(other).text, self->place);
}

/* Does a part of the path end with a dot or a space, which the place would drop? */
static bool
has_trailing_dot_or_space(const char *path)
{
    for (const char *at = path; *at; at++)
        if ((*at == '.' || *at == ' ') && (at[1] == '/' || at[1] == '\0'))
            return true;
    return false;
}

enum outcome
names_allow(struct backend *self, const char *path, const char *from, struct report *report)
{
    char other[PATH_BYTES_MAX + 1];
    int error;

    if (self->limits.drops_dots && has_trailing_dot_or_space(path))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "%s: cannot keep %s: %.150s does not allow names that end with a dot or a space",
            self->name, path_excerpt(path).text, self->place);
    error = names_check(self, path, other);
    if (error != 0 && error != ENOENT)
        return local_failed(self, error, "check the name of", path, report);
    /* A file may be renamed to another spelling of its own name. */
    if (error == 0 || (from && strcmp(other, from) == 0))
        return DONE;
    return refuse(self, path, other, report);
}

static bool
is_name_error(int error)
{
    return error == ENOENT || error == EINVAL || error == EILSEQ || error == ENAMETOOLONG;
}

/* Test the name by creating a file in the probe directory, where the file is harmless. */
static bool
takes_name(int probes, const char *name)
{
    const int fd =
        disk->openat(probes, name, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);

    if (fd < 0)
        return !is_name_error(errno);
    disk->close(fd);
    disk->unlinkat(probes, name, 0);
    return true;
}

bool
names_are_possible(const struct backend *self, const char *path)
{
    const int probes =
        disk->openat(self->root, PROBE_DIRECTORY, O_PATH | O_DIRECTORY | O_CLOEXEC, 0);
    char name[NAME_BYTES_MAX + 1];
    bool are_possible = true;

    if (probes < 0)
        return true;
    for (const char *at = path; *at && are_possible; at += 1 + strcspn(at + 1, "/")) {
        snprintf(name, sizeof name, "%.*s", (int) strcspn(at + 1, "/"), at + 1);
        are_possible = takes_name(probes, name);
    }
    disk->close(probes);
    return are_possible;
}

/* Return true if the disk has space, and takes a new name in another directory. */
static bool
has_room_elsewhere(const struct backend *self)
{
    static const char name[] = PROBE_DIRECTORY "/room";
    struct statvfs found;
    int fd;

    if (disk->space(self->root, &found) != 0 ||
        (uint64_t) found.f_bavail * found.f_frsize < ROOM_MIN_BYTES)
        return false;
    fd = disk->openat(self->root, name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    disk->close(fd);
    disk->unlinkat(self->root, name, 0);
    return true;
}

/*
 * FAT32 and ext4 limit the size of a directory, and report that limit as ENOSPC. Free blocks alone do
 * not rule out a full disk, which may lack inodes, or on btrfs the space for metadata.
 */
bool
names_are_exhausted(const struct backend *self, int error, int dir, struct view path,
    struct report *report)
{
    struct stat found;
    char *text;

    if (error != ENOSPC || disk->stat(dir, &found) != 0 ||
        found.st_size < FULL_DIRECTORY_MIN_BYTES || !has_room_elsewhere(self))
        return false;
    text = view_dup(path);
    report_set(report, RETRY, CAUSE_NO_SPACE,
        "%s: %.100s has space, but its directory %s" TAKES_NO_NAMES "%s", self->name, self->place,
        path_excerpt(text).text,
        path_is_internal(path) ? "" : ". Move some of its files to other directories");
    free(text);
    return true;
}
