/*
 * local - files in a directory of this machine.
 *
 * A file is written as a temporary file beside the target, and gets its name at the end. So the
 * file appears complete or not at all. Only a durable change has its own sync. flush() syncs
 * all changes since the last flush, often with one syncfs. A syncfs covers only one file system, so
 * a change in another file system mounted below the root is refused with an explanation.
 */

#include "backends/local/local_internal.h"

#include "backends/place/marker.h"
#include "backends/request.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

enum { PLACE_BYTES = 512 }; /* for a longer path, the report suggests no command */

static struct rights_tree
tree_of(const struct backend *self)
{
    return (struct rights_tree){ self->place, PLACE_MARKER };
}

enum outcome
local_failed(struct backend *self, int error, const char *act, const char *path,
    struct report *report)
{
    char at[PLACE_BYTES];

    snprintf(at, sizeof at, "%s%s", self->place, path);
    return rights_report_in_tree(report, error, tree_of(self), at, "%s: cannot %s %s in %.150s",
        self->name, act, path_excerpt(path).text, self->place);
}

static int
open_place(const char *place)
{
    return disk->openat(AT_FDCWD, place, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
}

/*
 * Return true if the place's path still leads to the open directory. A disk that was removed and
 * mounted again is a different directory with the same path.
 */
static bool
is_at_its_path(const struct backend *self)
{
    const int fd = open_place(self->place);
    struct stat ours, found;
    bool is_same;

    if (fd < 0)
        return false;
    is_same = disk->stat(self->root, &ours) == 0 && disk->stat(fd, &found) == 0 &&
        is_same_file(&ours, &found);
    disk->close(fd);
    return is_same;
}

enum outcome
local_create_failed(struct backend *self, int error, int dir, const char *act, const char *path,
    struct report *report)
{
    const enum outcome outcome = local_explain(self, path, report);

    if (outcome != DONE)
        return outcome;
    if (names_are_exhausted(self, error, dir, path_parent(view_of(path)), report))
        return RETRY;
    return local_failed(self, error, act, path, report);
}

enum outcome
local_mark_lost(struct backend *self, const struct report *report)
{
    self->is_lost = true;
    self->loss = *report;
    return RETRY;
}

enum outcome
local_explain(struct backend *self, const char *path, struct report *report)
{
    if (!is_at_its_path(self)) {
        report_set(report, RETRY, CAUSE_IO,
            "%s: cannot write in %.150s: the directory was removed, or its disk is gone",
            self->name, self->place);
        return local_mark_lost(self, report);
    }
    if (!names_are_possible(self, path))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "%s: cannot keep %s: the file system of %.150s does not allow such names", self->name,
            path_excerpt(path).text, self->place);
    return DONE;
}

/* Create every missing directory of the path, from the top. */
static int
make_place(const char *place)
{
    char *path = memory_copy(place, strlen(place));
    int result = 0;

    for (char *at = path + 1; result == 0; at++) {
        const char separator = *at;

        if (separator != '/' && separator != '\0')
            continue;
        *at = '\0';
        if (disk->mkdirat(AT_FDCWD, path, separator ? PARENT_MODE : S_IRWXU | S_IRWXG) != 0 &&
            errno != EEXIST)
            result = -1;
        *at = separator;
        if (separator == '\0')
            break;
    }
    free(path);
    return result;
}

/* Return true if the directory has no name that counts. Without `counts`, every name does. */
static bool
is_empty(int root, bool (*counts)(const char *name))
{
    const char *name;
    unsigned char type;
    void *stream = NULL;
    int got;

    do
        got = disk->list(root, &stream, &name, &type);
    while (got == 1 && counts && !counts(name));
    disk->list_end(&stream);
    return got == 0;
}

/*
 * Close a new place to other users.  Some file systems have no modes, and `knarr doctor` reports a
 * place that stays open.
 */
static void
make_private_if_new(int root, mode_t mode)
{
    if (rights_private_mode(mode) != (mode & ALLPERMS) && is_empty(root, name_shows_use))
        disk->chmod(root, rights_private_mode(mode));
}

static enum outcome
open_root(struct backend *self, const struct backend_args *args, struct report *report)
{
    const bool may_create = !args->is_reader && !args->must_exist;
    struct stat found;

    self->root = open_place(self->place);
    if (self->root < 0 && errno == ENOENT && may_create && make_place(self->place) == 0)
        self->root = open_place(self->place);
    self->top->fd = self->root;
    if (self->root < 0 || disk->stat(self->root, &found) != 0) {
        const int error = errno;
        char at[PLACE_BYTES];

        snprintf(at, sizeof at, "%s/", self->place);
        return rights_report_in_tree(report, error, tree_of(self), at,
            "%s: cannot open the directory %.200s", self->name, self->place);
    }
    if (args->must_exist && is_empty(self->root, NULL))
        return report_set(report, RETRY, CAUSE_NOT_FOUND,
            "%s: %.200s is empty. Is the disk mounted?", self->name, self->place);
    if (!args->is_reader && !args->is_trial)
        make_private_if_new(self->root, found.st_mode);
    self->device = found.st_dev;
    self->has_unnamed = disk->has_unnamed && disk->has_unnamed(self->root);
    if (!args->is_reader && disk_ignores_syncfs(self->root))
        self->fuse = fuse_new(self->trash_ns);
    self->syncs_only_writers = self->fuse && disk_syncs_only_writers(self->root);
    fs_limits_probe(&self->limits, self->root, args);
    self->has_attribute_files = attributes_need_files(self);
    return DONE;
}

static struct backend *
backend_new(const struct backend_args *args)
{
    struct backend *self = memory_new(sizeof *self);

    self->name = memory_copy(args->name, strlen(args->name));
    self->place = memory_copy(args->place, strlen(args->place));
    self->is_primary = args->is_primary;
    self->never_tears = args->never_tears;
    self->makes_sums = !is_encrypting(&args->encrypted);
    self->checks_sums = self->makes_sums || args->encrypted.allows_other;
    self->mends_tables = args->is_primary || !args->is_reader;
    self->top = memory_new(sizeof *self->top + 1);
    self->top->backend = self;
    self->top->references = 1;
    self->top->fd = -1;
    self->top->mode_asked = MODE_UNKNOWN;
    self->lacks_notes = true;
    self->root_changes = 1;
    self->pool = args->pool;
    self->trash_ns = clock_wall_ns();
    if (!args->is_trial) /* a trial sweeps no trash: a server may be using it */
        self->swept_ns = self->trash_ns;
    return self;
}

static void
local_close(struct backend **backend)
{
    struct backend *self = *backend;

    if (!self)
        return;
    if (self->root >= 0)
        disk->lock(self->root, LOCK_UN); /* a starting child process may share the descriptor */
    notes_give_up(self);
    fuse_free(&self->fuse);
    parents_forget(self);
    parent_release(&self->top);
    free(self->names);
    free(self->name);
    free(self->place);
    free(self);
    *backend = NULL;
}

static enum outcome
local_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self;
    enum outcome outcome;

    if (!args->place || !args->place[0])
        return report_set(report, REFUSED, CAUSE_CONFIG, "%s: no directory is given", args->name);
    self = backend_new(args);
    outcome = open_root(self, args, report);
    if (outcome != DONE) {
        local_close(&self);
        return outcome;
    }
    if (!args->is_reader)
        trash_sweep(self);
    *backend = self;
    return DONE;
}

static enum outcome
local_space(struct backend *self, struct space *space, struct report *report)
{
    struct statvfs found;

    if (disk->space(self->root, &found) != 0)
        return local_failed(self, errno, "measure the space of", "/", report);
    space->free_bytes = (uint64_t) found.f_bavail * found.f_frsize;
    space->total_bytes = (uint64_t) found.f_blocks * found.f_frsize;
    space->free_files = found.f_files ? found.f_favail : UINT64_MAX; /* some have no file count */
    return DONE;
}

static int
local_directory(struct backend *self)
{
    return self->root;
}

const struct backend_kind backend_local = {
    .name = "local",
    .traits = RENAMES_ATOMICALLY | STORES_MODES | IS_PERSISTENT | HAS_NO_NETWORK | EXTENDS |
        RESUMES | SHARES,
    .open = local_open,
    .close = local_close,
    .begin = local_begin,
    .write = local_write,
    .finish = local_finish,
    .drop = local_drop,
    .change = local_change,
    .flush = local_flush,
    .lookup = local_lookup,
    .read = local_read,
    .list = local_list,
    .space = local_space,
    .directory = local_directory,
    .patch = local_patch,
};
