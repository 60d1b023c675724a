/*
 * local_change - the changes other than PUT. Each change tries the plain system call first, and
 * looks for obstacles only after a failure.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"
#include "base/mtime.h"
#include "base/names/object.h"

#include <errno.h>
#include <fcntl.h>

/* Set the mode. For a directory, forget the cached parents: they were opened under the old mode. */
static enum outcome
change_mode_of(struct backend *self, int fd, const struct stat *found, const struct change *change,
    struct report *report)
{
    if (self->limits.has_no_modes)
        return DONE;
    if (disk->chmod(fd, change->mode & MODE_MASK) != 0)
        return local_failed(self, errno, "set the mode of", change->path, report);
    if (S_ISDIR(found->st_mode))
        parents_forget(self);
    return DONE;
}

/* Set the mode of the directory `name`, if the mode differs. */
static enum outcome
set_directory_mode(struct backend *self, int dir, const char *name, const struct change *change,
    struct report *report)
{
    enum outcome outcome;
    struct stat found;
    int fd;

    if (disk->statat(dir, name, &found) != 0)
        return local_failed(self, errno, "make", change->path, report);
    if (mode_of(&found) == (change->mode & MODE_MASK))
        return DONE;
    fd = disk->openat(dir, name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);
    if (fd < 0)
        return local_failed(self, errno, "open", change->path, report);
    outcome = change_mode_of(self, fd, &found, change, report);
    disk->close(fd);
    return outcome;
}

static bool
is_directory(int dir, const char *name)
{
    struct stat found;

    return disk->statat(dir, name, &found) == 0 && S_ISDIR(found.st_mode);
}

static enum outcome
make_at(struct backend *self, int dir, const struct change *change, struct report *report)
{
    const char *name = name_of(change->path);

    for (int tries = 1;; tries++) {
        enum outcome outcome;

        if (disk->mkdirat(dir, name, change->mode & MODE_MASK) == 0)
            break;
        if (errno != EEXIST || tries == TRIES_MAX)
            return local_create_failed(self, errno, dir, "make", change->path, report);
        if (is_directory(dir, name))
            break;
        outcome = local_remove_at(self, dir, name, change->path, report);
        if (outcome != DONE)
            return outcome;
    }
    return set_directory_mode(self, dir, name, change, report);
}

static enum outcome
make_directory(struct backend *self, const struct change *change, struct report *report)
{
    if (change->path[1] == '\0')
        return DONE;
    for (int tries = 1;; tries++) {
        struct parent *parent;
        enum outcome outcome = parent_open(self, change->path, true, &parent, report);

        if (outcome != DONE)
            return outcome;
        outcome = make_at(self, parent->fd, change, report);
        parent_release(&parent);
        if (outcome != REFUSED || report->cause != CAUSE_NOT_FOUND || tries == TRIES_MAX)
            return outcome;
        parents_forget(self); /* another process removed the directory */
    }
}

static enum outcome
remove_at(struct backend *self, int dir, const char *path, struct report *report)
{
    blocks_release(self->root, dir, name_of(path));
    if (disk_unlink(dir, name_of(path)) == 0 || errno == ENOENT)
        return DONE;
    if (errno == EISDIR && local_remove_empty(self, dir, name_of(path)) == 0)
        return DONE;
    return errno == ENOENT ? DONE : local_failed(self, errno, "remove", path, report);
}

static enum outcome
remove_path(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    struct parent *parent;
    enum outcome outcome = parent_open(self, change->path, false, &parent, report);

    if (outcome != DONE)
        return report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
    if (change->kind == REMOVE)
        outcome = remove_at(self, parent->fd, change->path, report);
    else
        outcome = local_remove_in_job(self, fiber, parent->fd, name_of(change->path), change->path,
            report);
    parent_release(&parent);
    return outcome;
}

/*
 * Return true if the file has other names that must keep their metadata. A stage or a part has other
 * names only for its slots (local_slots.c).
 */
static bool
needs_copy(const struct stat *found, const struct change *change)
{
    const struct view path = view_of(change->path);

    return S_ISREG(found->st_mode) && found->st_nlink > 1 && !path_is_in_uploads(path) &&
        !path_is_under(path, view_of(STAGE_DIRECTORY)) &&
        !path_is_under(path, view_of(PARTIAL_DIRECTORY));
}

/* Copy a file that has hard links, because the other names must not get the new mode. */
static enum outcome
copy_with_mode(struct backend *self, int dir, const struct change *change, struct report *report)
{
    const int fd = disk->openat(dir, name_of(change->path),
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC, 0);
    enum outcome outcome;

    if (fd < 0)
        return local_failed(self, errno, "open", change->path, report);
    outcome = temporary_copy(self, fd, change->path, change->seq, change->mode, report);
    disk->close(fd);
    return outcome;
}

/* Try to set a directory's time. That time is no promise, so a failure does not fail the change. */
static void
set_directory_time(int dir, const struct change *change)
{
    const int fd = disk->openat(dir, name_of(change->path),
        O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC, 0);

    if (fd < 0)
        return;
    local_set_time(fd, mtime_timespec(change->mtime_ns));
    disk->close(fd);
}

/*
 * Set the mode, the attributes and the time. A file with a new time is a new version. Other names
 * of the file keep the old version, except for the stage of a recent upload: like an append, the
 * change is in the journal by now, so a replay that links the stage again repeats the change, too.
 */
static enum outcome
set_attributes(struct backend *self, int dir, int fd, const struct change *change,
    struct report *report)
{
    enum outcome outcome;
    struct stat found;
    bool is_shared;

    if (disk->stat(fd, &found) != 0)
        return local_failed(self, errno, "look at", change->path, report);
    is_shared = needs_copy(&found, change) &&
        (mode_of(&found) != (change->mode & MODE_MASK) || local_has_other_name(self, &found));
    outcome = is_shared ? copy_with_mode(self, dir, change, report)
                        : change_mode_of(self, fd, &found, change, report);
    return outcome == DONE ? attributes_replace(self, dir, change, report) : outcome;
}

static enum outcome
set_mode(struct backend *self, int dir, int fd, const struct change *change, struct report *report)
{
    const mode_t mode = change->mode & MODE_MASK;
    struct stat found;

    if (disk->stat(fd, &found) != 0)
        return local_failed(self, errno, "look at", change->path, report);
    if (!S_ISREG(found.st_mode) && !S_ISDIR(found.st_mode))
        return report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "%s: %s is neither a file nor a directory", self->name,
            path_excerpt(change->path).text);
    if (S_ISREG(found.st_mode) && change->sets_attributes)
        return set_attributes(self, dir, fd, change, report);
    if (S_ISDIR(found.st_mode) && change->mtime_ns > 0)
        set_directory_time(dir, change);
    if (mode_of(&found) == mode || self->limits.has_no_modes)
        return DONE;
    if (needs_copy(&found, change))
        return copy_with_mode(self, dir, change, report);
    return change_mode_of(self, fd, &found, change, report);
}

static enum outcome
change_mode(struct backend *self, const struct change *change, struct report *report)
{
    struct parent *parent;
    enum outcome outcome = parent_open(self, change->path, false, &parent, report);
    int fd;

    if (outcome != DONE)
        return outcome;
    /* O_PATH, because the old mode may forbid reading. */
    fd = disk->openat(parent->fd, name_of(change->path), O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);
    if (fd < 0)
        outcome = local_failed(self, errno, "open", change->path, report);
    else
        outcome = set_mode(self, parent->fd, fd, change, report);
    if (fd >= 0)
        disk->close(fd);
    if (outcome == DONE)
        temporary_forget(parent->fd, change->seq); /* leftover of a copy no longer needed */
    parent_release(&parent);
    return outcome;
}

/*
 * Check the spelling of the change's paths. If several names lead to one file, a change must not
 * affect a file with another name.
 */
static enum outcome
check_names(struct backend *self, const struct change *change, bool *is_noop, struct report *report)
{
    const bool is_removal = change->kind == REMOVE || change->kind == REMOVE_TREE;
    int error;

    *is_noop = false;
    if (change->kind == PUT || change->kind == MKDIR)
        return names_allow(self, change->path, NULL, report);
    error = names_check(self, change->path, NULL);
    *is_noop = error == ENOENT && is_removal;
    if (error != 0 && !*is_noop)
        return local_failed(self, error, change_name(change->kind), change->path, report);
    if (!change->to)
        return DONE;
    return names_allow(self, change->to, change->kind == RENAME ? change->path : NULL, report);
}

static enum outcome (*const changes[CHANGE_KINDS])(struct backend *, const struct change *,
    struct report *) = {
    [MKDIR] = make_directory,
    [RENAME] = local_rename,
    [LINK] = local_link,
    [CHMOD] = change_mode,
};

enum outcome
local_prepare(struct backend *self, const struct change *change, bool *is_noop,
    struct report *report)
{
    enum outcome outcome = change_check(self->name, change, report);

    if (outcome == DONE)
        outcome = check_names(self, change, is_noop, report);
    if (outcome != DONE)
        return outcome;
    self->root_changes += change->kind == MKDIR || change->kind == RENAME;
    return DONE;
}

enum outcome
local_change(struct backend *self, struct fiber *fiber, const struct change *change,
    struct report *report)
{
    const bool is_removal = change->kind == REMOVE || change->kind == REMOVE_TREE;
    bool is_noop = false;
    enum outcome outcome = local_prepare(self, change, &is_noop, report);

    if (outcome == DONE && !is_noop) {
        fuse_prepare(self, change);
        outcome = is_removal ? remove_path(self, fiber, change, report)
                             : changes[change->kind](self, change, report);
        if (outcome == DONE)
            outcome = attributes_follow(self, change, report);
        if (is_removal || change->kind == RENAME)
            notes_drop_removed(self);
        notes_add_change(self, change, outcome);
    }
    if (change->kind == REMOVE && outcome == DONE)
        names_forget(self, change->path);
    else if (change->kind != CHMOD && change->kind != MKDIR)
        names_forget(self, NULL);
    if (outcome == DONE && change->kind == LINK && change->is_durable)
        outcome = local_sync_file(self, fiber, change->to, report);
    return outcome;
}
