/*
 * local_move - RENAME and LINK.
 *
 * If source and target are two names of one inode, rename(2) succeeds and leaves both names. LINK
 * creates such pairs of names, so RENAME and LINK first compare the inodes.
 */
#include "backends/local/local_internal.h"

#include "backends/request.h"

#include <errno.h>
#include <fcntl.h>

static bool
is_same(const struct stat *source, int dir, const char *name)
{
    struct stat found;

    return disk->statat(dir, name, &found) == 0 && is_same_file(&found, source);
}

/* Did rename(2) fail because of a removable file or directory at the target? */
static bool
is_occupied(int error)
{
    return error == EISDIR || error == ENOTDIR || error == ENOTEMPTY || error == EEXIST;
}

static enum outcome
rename_failed(struct backend *self, int to_dir, const struct change *change, struct report *report)
{
    const int error = errno;
    const enum outcome outcome = local_explain(self, change->to, report);

    if (outcome != DONE)
        return outcome;
    if (error == ENOENT || is_occupied(error))
        return report_set(report, RETRY, CAUSE_BUSY,
            "%s: cannot rename %s in %.150s: somebody else keeps changing it", self->name,
            path_excerpt(change->path).text, self->place);
    if (names_are_exhausted(self, error, to_dir, path_parent(view_of(change->to)), report))
        return RETRY;
    if (error != EXDEV && error != EBUSY)
        return local_failed(self, error, "rename", change->path, report);
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
        "%s: cannot rename %s in %.150s: another file system is mounted on the way", self->name,
        path_excerpt(change->path).text, self->place);
}

static enum outcome
rename_at(struct backend *self, int from_dir, int to_dir, const struct change *change,
    struct report *report)
{
    const char *from = name_of(change->path), *to = name_of(change->to);
    struct trash trash = { .name = "" };
    enum outcome outcome = DONE;
    bool is_lent = false;

    blocks_release(self->root, to_dir, to);
    for (int tries = 1; outcome == DONE; tries++) {
        if (disk_rename(from_dir, from, to_dir, to) == 0) {
            if (is_lent)
                directory_at(to_dir, to, directory_restore);
            trash_discard(self, &trash);
            return DONE;
        }
        if (errno == EACCES && tries == 1) { /* a moved directory needs write permission */
            directory_at(from_dir, from, directory_lend);
            is_lent = true;
            continue;
        }
        if (!is_occupied(errno) || tries == TRIES_MAX)
            outcome = rename_failed(self, to_dir, change, report);
        else
            outcome = trash_move(self, &trash, to_dir, to, change->to, report);
    }
    trash_put_back(self, &trash, to_dir, to);
    return outcome;
}

/* Sync the source before it replaces a file. Otherwise a power cut could leave that path torn. */
static int
sync_if_replacing(struct backend *self, int from_dir, int to_dir, const struct change *change)
{
    int fd, result;

    if (!temporary_needs_sync(self, to_dir, name_of(change->to)))
        return 0;
    if (self->syncs_only_writers) {
        fuse_sync_path(self, change->path);
        errno = self->sync_error;
        return errno == 0 ? 0 : -1;
    }
    fd = disk->openat(from_dir, name_of(change->path),
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    result = local_note_sync(self, disk->datasync(fd));
    disk->close(fd);
    return result;
}

static enum outcome
rename_to(struct backend *self, int from_dir, const struct stat *source,
    const struct change *change, struct report *report)
{
    struct parent *to;
    enum outcome outcome = attributes_forget(self, change->to, report);

    if (outcome == DONE)
        outcome = parent_open(self, change->to, true, &to, report);
    if (outcome != DONE)
        return outcome;
    if (!S_ISDIR(source->st_mode) && source->st_nlink > 1 &&
        is_same(source, to->fd, name_of(change->to)))
        outcome = disk_unlink(from_dir, name_of(change->path)) == 0
            ? DONE
            : rename_failed(self, to->fd, change, report);
    else if (S_ISREG(source->st_mode) && sync_if_replacing(self, from_dir, to->fd, change) != 0)
        outcome = rename_failed(self, to->fd, change, report);
    else
        outcome = rename_at(self, from_dir, to->fd, change, report);
    parent_release(&to);
    return outcome;
}

enum outcome
local_rename(struct backend *self, const struct change *change, struct report *report)
{
    struct parent *from;
    struct stat source;
    enum outcome outcome = parent_open(self, change->path, false, &from, report);

    if (outcome != DONE)
        return outcome;
    if (disk->statat(from->fd, name_of(change->path), &source) != 0)
        outcome = local_failed(self, errno, "rename", change->path, report);
    else if (strcmp(change->path, change->to) != 0)
        outcome = rename_to(self, from->fd, &source, change, report);
    parent_release(&from);
    /* Cached directories below the old name have moved, or a stale entry caused the failure. */
    if (outcome != DONE || S_ISDIR(source.st_mode))
        parents_forget(self);
    return outcome;
}

static enum outcome
copy_to(struct backend *self, struct parent *from, const struct stat *source,
    const struct change *change, struct report *report)
{
    const int fd = disk->openat(from->fd, name_of(change->path),
        O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0);
    enum outcome outcome;

    if (fd < 0)
        return local_failed(self, errno, "open", change->path, report);
    outcome =
        temporary_copy(self, fd, change->to, change->seq, source->st_mode & MODE_MASK, report);
    disk->close(fd);
    return outcome;
}

static enum outcome
link_to(struct backend *self, struct parent *from, const struct stat *source,
    const struct change *change, struct report *report)
{
    struct temporary temporary = { .is_unnamed = false };
    struct parent *to;
    enum outcome outcome;

    if (parent_open(self, change->to, true, &to, report) == DONE) {
        const char *name = name_of(change->to);
        const bool is_done = disk->linkat(from->fd, name_of(change->path), to->fd, name) == 0 ||
            is_same(source, to->fd, name);
        int error = 0;

        if (is_done)
            temporary_forget(to->fd, change->seq);
        else if (sync_if_replacing(self, from->fd, to->fd, change) != 0)
            error = errno;
        parent_release(&to);
        if (is_done)
            return DONE;
        if (error != 0)
            return local_failed(self, error, "sync", change->path, report);
    }
    /* A hard link can fail for many reasons. The copy then reports any real problem. */
    outcome = temporary_link(self, &temporary, change->to, change->seq, from, name_of(change->path),
        report);
    if (outcome == DONE)
        return temporary_publish(self, &temporary, change->to, report);
    if (change->never_copies)
        return outcome;
    return copy_to(self, from, source, change, report);
}

enum outcome
local_link(struct backend *self, const struct change *change, struct report *report)
{
    struct parent *from;
    struct stat source;
    enum outcome outcome = parent_open(self, change->path, false, &from, report);

    if (outcome != DONE)
        return outcome;
    if (disk->statat(from->fd, name_of(change->path), &source) != 0)
        outcome = local_failed(self, errno, "link", change->path, report);
    else if (S_ISDIR(source.st_mode))
        outcome = local_failed(self, EISDIR, "link", change->path, report);
    else if (!S_ISREG(source.st_mode))
        outcome = local_failed(self, ELOOP, "link", change->path, report);
    else if (change->attributes.length > 0)
        outcome = attributes_replace(self, from->fd, change, report);
    if (outcome == DONE && strcmp(change->path, change->to) != 0)
        outcome = attributes_forget(self, change->to, report);
    if (outcome == DONE && change->whole > 0)
        outcome = local_extend(self, from->fd, name_of(change->path), change, report);
    else if (outcome == DONE)
        outcome = link_to(self, from, &source, change, report);
    parent_release(&from);
    return outcome;
}
