/*
 * outdir - prepares the directory of `recover --to`, and the hidden workspace in it.
 *
 * Root may recover into the directory of another user, who can rename or replace anything there at
 * any time. So we pin both directories (cli/setup/pinned.h), and use only a workspace that she cannot
 * change. Otherwise:
 *
 *     1. She prepares a workspace, whose primary is a link to the real primary.
 *     2. The recovery finds all files in place.
 *     3. We move them into her directory, and the server has lost them.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/catalog/catalog.h"
#include "base/disk.h"
#include "base/system/rights.h"
#include "conf/invitation.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define OWNER_PROBE INTERNAL_PREFIX "-probe"

/* ---- the directory ------------------------------------------------------------------------- */

static bool
is_unused_name(void *context, int directory, const char *name)
{
    (void) context, (void) directory;
    errno = ENOTEMPTY;
    return !name_shows_use(name) || strcmp(name, OUTDIR_WORKSPACE) == 0;
}

static enum outcome
check_unused(struct recovery *self, const struct pinned *top)
{
    if (files_each(top->fd, is_unused_name, NULL))
        return DONE;
    return errno == ENOTEMPTY
        ? recovery_refuse(self, "%.200s has files. Name a new or empty directory", top->name)
        : report_errno_at(&self->report, errno, top->name, "cannot open %.200s", top->name);
}

/*
 * The files will be decrypted, and belong to all accounts. If the directory is not ours to close,
 * tree.c closes the accounts in it. Neither works on a disk without modes, as the workspace shows.
 */
static void
make_private(const struct outdir *outdir)
{
    const struct pinned *top = &outdir->top;
    struct stat found;

    if (disk->stat(top->fd, &found) != 0 ||
        rights_private_mode(found.st_mode) == (found.st_mode & ALLPERMS))
        return;
    disk->chmod(top->fd, rights_private_mode(found.st_mode));
    if (rights_are_public(outdir->workspace.name, S_IXOTH))
        fprintf(stderr,
            "knarr recover: warning: cannot change the mode of %s, so other users can read the "
            "files there\n",
            top->name);
}

/* ---- the workspace ------------------------------------------------------------------------- */

/*
 * Return true if the directory is as private as this disk allows. exFAT and some network disks give
 * every file the same owner and mode, so a new file has to show what we can expect.
 */
static bool
is_private(int directory)
{
    struct stat found, model;
    bool has_model;
    int fd;

    if (disk->stat(directory, &found) != 0)
        return false;
    if (found.st_uid == geteuid() && !(found.st_mode & (S_IWGRP | S_IWOTH)))
        return true;
    unlinkat(directory, OWNER_PROBE, 0);
    fd = openat(directory, OWNER_PROBE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    has_model = fd >= 0 && disk->stat(fd, &model) == 0;
    if (fd >= 0)
        close(fd);
    unlinkat(directory, OWNER_PROBE, 0);
    return has_model && found.st_uid == model.st_uid &&
        (!(found.st_mode & (S_IWGRP | S_IWOTH)) || model.st_mode & (S_IRWXG | S_IRWXO));
}

static bool
is_directory(void *count, int directory, const char *name)
{
    struct stat found;

    ++*(size_t *) count;
    return disk->statat(directory, name, &found) == 0 && S_ISDIR(found.st_mode);
}

/*
 * Return true if a recovery has made the directory. Its owner does not prove that, because a user can
 * rename any directory that root has left with her. The records come first and go last.
 */
static bool
looks_like_workspace(int directory)
{
    struct stat found;
    size_t count = 0;

    return files_each(directory, is_directory, &count) &&
        (count == 0 || disk->statat(directory, OUTDIR_RECORDS, &found) == 0);
}

static enum outcome
refuse_foreign(struct recovery *self, const struct pinned *workspace)
{
    return recovery_refuse(self,
        "%.200s is not from an earlier run by this user. Repeat the command as the user who began "
        "it, or name a new directory",
        workspace->name);
}

/* Make the workspace unless it exists, and lock it. */
static enum outcome
open_workspace(struct recovery *self, struct outdir *outdir)
{
    struct pinned *workspace = &outdir->workspace;

    if (disk->mkdirat(outdir->top.fd, OUTDIR_WORKSPACE, 0700) != 0 && errno != EEXIST)
        return report_errno_at(&self->report, errno, outdir->top.name, "cannot write to %.200s",
            outdir->top.name);
    if (!pinned_open_below(workspace, &outdir->top, OUTDIR_WORKSPACE))
        return errno == ENOTDIR ? refuse_foreign(self, workspace)
                                : report_errno_at(&self->report, errno, workspace->name,
                                      "cannot write to %.200s", workspace->name);
    if (disk->lock(workspace->fd, LOCK_EX) != 0 && errno == EWOULDBLOCK)
        return recovery_refuse(self, "another recovery is writing to %.200s", outdir->top.name);
    return is_private(workspace->fd) && looks_like_workspace(workspace->fd)
        ? DONE
        : refuse_foreign(self, workspace);
}

/* ---- both ---------------------------------------------------------------------------------- */

/* We check a new directory again once it is private, because anybody may have written to it. */
enum outcome
outdir_open(struct recovery *self, struct outdir *outdir)
{
    struct stat found;
    bool is_new;

    if (pinned_make(&outdir->top, self->to, 0700, OWNER_UNCHANGED, &self->report) != DONE)
        return REFUSED;
    is_new = disk->statat(outdir->top.fd, OUTDIR_WORKSPACE, &found) != 0;
    if ((is_new && check_unused(self, &outdir->top) != DONE) ||
        open_workspace(self, outdir) != DONE)
        return REFUSED;
    make_private(outdir);
    catalog_use_paths_as_given();
    return is_new ? check_unused(self, &outdir->top) : DONE;
}

bool
outdir_remove(const struct outdir *outdir, const char *name)
{
    char *path = places_below(outdir->workspace.path, name);
    const bool is_removed = files_remove_tree(path);

    free(path);
    return is_removed;
}

static bool
remove_unless_records(void *outdir, int directory, const char *name)
{
    (void) directory;
    return strcmp(name, OUTDIR_RECORDS) == 0 || outdir_remove(outdir, name);
}

bool
outdir_remove_workspace(struct outdir *outdir)
{
    return files_each(outdir->workspace.fd, remove_unless_records, outdir) &&
        outdir_remove(outdir, OUTDIR_RECORDS) &&
        disk->unlinkat(outdir->top.fd, OUTDIR_WORKSPACE, AT_REMOVEDIR) == 0;
}

enum outcome
outdir_close(struct outdir *outdir, enum outcome outcome, struct report *report)
{
    pinned_close(&outdir->workspace, outcome, report);
    return pinned_close(&outdir->top, outcome, report);
}
