/*
 * local_tree - removes a file or a tree.
 *
 * A tree is emptied depth first, with one open directory per level, down to DEPTH_MAX levels. A
 * deeper directory is moved to the top of the tree under a temporary name, and removed in the next
 * round. So neither the stack nor the number of open files grows with the depth. The removal can be
 * repeated after a crash in the middle. No reader sees a partial tree, because a tree goes to the
 * trash (local_trash.c) before the removal. No change can reach it there either, so a job pauses now
 * and then, and lets its thread do other work. A cancelled job finishes the removal without pauses.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/clock.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

enum { DEPTH_MAX = 16, TURN_NAMES = 256 };

struct removal {
    struct backend *backend;
    struct fiber *fiber; /* or NULL */
    int top;
    bool has_hoisted;
    uint64_t names;    /* visited so far */
    uint64_t hoisted;  /* count of moved directories; gives the next name */
    uint64_t until_ns; /* clock_ns() at which to stop; 0: never */
};

/* Give the owner the permissions to empty the directory. */
static void
grant_owner_access(int fd)
{
    struct stat found;

    if (disk->stat(fd, &found) == 0 && (found.st_mode & S_IRWXU) != S_IRWXU)
        disk->chmod(fd, S_IRWXU);
}

static int
open_directory(int dir, const char *name)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    const int fd = disk->openat(dir, name, flags, 0);

    if (fd >= 0 || errno != EACCES)
        return fd;
    directory_at(dir, name, grant_owner_access);
    return disk->openat(dir, name, flags, 0);
}

/* Prepare a directory for its removal. Returns 0, or -1 with errno: EBUSY for a mount point. */
static int
prepare(const struct backend *self, int dir)
{
    struct stat found;

    if (disk->stat(dir, &found) != 0)
        return -1;
    errno = EBUSY;
    if (found.st_dev != self->device)
        return -1;
    if ((found.st_mode & S_IRWXU) != S_IRWXU)
        grant_owner_access(dir);
    return 0;
}

/* Move a directory that is too deep up into the top of the tree. */
static int
hoist(struct removal *removal, int dir, const char *name)
{
    removal->has_hoisted = true;
    for (int tries = 1;; tries++) {
        char temporary[32];

        snprintf(temporary, sizeof temporary, BACKEND_TEMPORARY "%" PRIx64, removal->hoisted++);
        if (disk_rename(dir, name, removal->top, temporary) == 0)
            return 0;
        if (errno == EACCES && tries == 1)
            directory_at(dir, name, grant_owner_access);
        else if ((errno != ENOTEMPTY && errno != EEXIST && errno != ENOTDIR) || tries == 1 << 16)
            return -1;
    }
}

static int remove_name(struct removal *, int dir, const char *name, unsigned char type, int depth);

/* Return true if another process has removed or replaced a listed name. The next round retries. */
static bool
is_concurrent_change(int error)
{
    return error == ENOENT || error == ENOTDIR || error == ELOOP;
}

/* One pass through an open directory. Returns 0, or -1 with errno. */
static int
remove_names(struct removal *removal, int dir, int depth)
{
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more = disk->list(dir, &stream, &name, &type);

    while (more > 0) {
        if (remove_name(removal, dir, name, type, depth) != 0 && !is_concurrent_change(errno))
            more = -1;
        else
            more = disk->list(dir, &stream, &name, &type);
    }
    disk->list_end(&stream);
    return more;
}

static int
remove_directory(struct removal *removal, int dir, const char *name, int depth)
{
    int below, result;

    if (disk->unlinkat(dir, name, AT_REMOVEDIR) == 0)
        return 0;
    if (errno != ENOTEMPTY && errno != EEXIST)
        return -1;
    if (depth == DEPTH_MAX)
        return hoist(removal, dir, name);
    below = open_directory(dir, name);
    if (below < 0)
        return -1;
    result = prepare(removal->backend, below);
    /* The first round may miss a name if other processes change the directory. */
    for (int tries = 1; result == 0 && tries <= TRIES_MAX; tries++) {
        result = remove_names(removal, below, depth + 1);
        if (result == 0 && disk->unlinkat(dir, name, AT_REMOVEDIR) == 0)
            break;
        if (result == 0 && errno != ENOTEMPTY && errno != EEXIST)
            result = -1;
        else if (result == 0 && tries == TRIES_MAX)
            result = -1;
    }
    disk->close(below);
    return result;
}

static int
remove_name(struct removal *removal, int dir, const char *name, unsigned char type, int depth)
{
    if (++removal->names % TURN_NAMES == 0)
        fiber_pause(removal->fiber);
    if (removal->until_ns && clock_ns() > removal->until_ns) {
        errno = ETIME;
        return -1;
    }
    if (type != DT_DIR)
        blocks_release(removal->backend->root, dir, name);
    if (type != DT_DIR && disk->unlinkat(dir, name, 0) == 0)
        return 0;
    if (type != DT_DIR && errno != EISDIR)
        return -1;
    return remove_directory(removal, dir, name, depth);
}

enum outcome
local_removal_failed(struct backend *self, const char *path, struct report *report)
{
    if (errno == ENOTEMPTY || errno == EEXIST || errno == EISDIR || is_concurrent_change(errno))
        return report_set(report, RETRY, CAUSE_BUSY,
            "%s: cannot remove %s in %.150s: somebody else keeps changing it", self->name,
            path_excerpt(path).text, self->place);
    if (errno != EBUSY)
        return local_failed(self, errno, "remove", path, report);
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
        "%s: cannot remove %s in %.150s: another file system is mounted there", self->name,
        path_excerpt(path).text, self->place);
}

static enum outcome
empty(struct removal removal, const char *path, struct report *report)
{
    parents_forget(removal.backend);
    do {
        removal.has_hoisted = false;
        if (remove_names(&removal, removal.top, 0) != 0)
            return local_removal_failed(removal.backend, path, report);
    } while (removal.has_hoisted);
    return DONE;
}

enum outcome
local_remove_tree(struct backend *self, struct fiber *fiber, int dir, const char *name,
    const char *path, uint64_t until_ns, struct report *report)
{
    for (int tries = 1;; tries++) {
        const int top = open_directory(dir, name);
        enum outcome outcome = DONE;

        if (top < 0 && errno == ENOENT)
            return DONE;
        if (top < 0 || prepare(self, top) != 0)
            outcome = local_removal_failed(self, path, report);
        else
            outcome =
                empty((struct removal){ self, fiber, top, .until_ns = until_ns }, path, report);
        if (top >= 0)
            disk->close(top);
        if (outcome != DONE)
            return outcome;
        if (disk->unlinkat(dir, name, AT_REMOVEDIR) == 0 || errno == ENOENT)
            return DONE;
        if ((errno != ENOTEMPTY && errno != EEXIST) || tries == TRIES_MAX)
            return local_removal_failed(self, path, report);
    }
}

/*
 * Move a tree to the trash, and delete it there. A tree that contains a mount point gets the old
 * name back, so that the mount does not move.
 */
static enum outcome
remove_through_trash(struct backend *self, struct fiber *fiber, int dir, const char *name,
    const char *path, struct report *report)
{
    struct trash trash = { .name = "" };
    enum outcome outcome = trash_move(self, &trash, dir, name, path, report);

    if (outcome != DONE || !trash.name[0])
        return outcome;
    names_forget(self, NULL); /* other jobs may use the names during a pause */
    outcome = local_remove_tree(self, fiber, trash.dir, trash.name, path, 0, report);
    if (outcome == REFUSED && report->cause == CAUSE_UNSUPPORTED) {
        trash_put_back(self, &trash, dir, name);
        return outcome;
    }
    trash_discard(self, &trash); /* the name is gone, even if leftovers remain */
    return DONE;
}

enum outcome
local_remove_in_job(struct backend *self, struct fiber *fiber, int dir, const char *name,
    const char *path, struct report *report)
{
    blocks_release(self->root, dir, name);
    if (disk_unlink(dir, name) == 0 || errno == ENOENT)
        return DONE;
    if (errno != EISDIR)
        return local_removal_failed(self, path, report);
    parents_forget(self);
    if (disk->unlinkat(dir, name, AT_REMOVEDIR) == 0 || errno == ENOENT)
        return DONE;
    if (errno != ENOTEMPTY && errno != EEXIST)
        return local_removal_failed(self, path, report);
    if (name_is_temporary(name))
        return local_remove_tree(self, NULL, dir, name, path, 0, report);
    return remove_through_trash(self, fiber, dir, name, path, report);
}

enum outcome
local_remove_at(struct backend *self, int dir, const char *name, const char *path,
    struct report *report)
{
    return local_remove_in_job(self, NULL, dir, name, path, report);
}

/* Return true for a temporary file or an attribute file. Both are garbage without other files. */
static bool
is_leftover(const char *name)
{
    return name_is_temporary(name) || name_is_attribute_file(name);
}

/* Empty a directory that contains only leftovers. Returns 0, ENOTEMPTY, or a listing's error. */
static int
sweep(struct backend *self, int dir)
{
    struct report report;
    void *stream = NULL;
    const char *name;
    unsigned char type;
    int more;

    do
        more = disk->list(dir, &stream, &name, &type);
    while (more > 0 && is_leftover(name));
    disk->list_end(&stream);
    if (more != 0)
        return more > 0 ? ENOTEMPTY : errno;
    grant_owner_access(dir);
    while ((more = disk->list(dir, &stream, &name, &type)) > 0)
        if (is_leftover(name))
            local_remove_at(self, dir, name, name, &report);
    disk->list_end(&stream);
    return more < 0 ? errno : 0;
}

int
local_remove_empty(struct backend *self, int dir, const char *name)
{
    int below, error;

    parents_forget(self);
    if (disk->unlinkat(dir, name, AT_REMOVEDIR) == 0)
        return 0;
    if (errno != ENOTEMPTY && errno != EEXIST)
        return -1;
    below = open_directory(dir, name);
    if (below < 0)
        return -1;
    error = sweep(self, below);
    disk->close(below);
    errno = error;
    return error == 0 ? disk->unlinkat(dir, name, AT_REMOVEDIR) : -1;
}
