/*
 * The workspace during a restore. While the restore is incomplete, {workspace}/.knarr/restoring has
 * the name of the backup.
 */

#include "cli/knarrd/restore/restore_internal.h"

#include "base/disk.h"
#include "base/memory.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

static enum outcome
sync_directory(const char *directory, struct report *report)
{
    const int fd = disk->openat(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
    const bool is_synced = fd >= 0 && disk->sync(fd) == 0;
    const int error = errno;

    if (fd >= 0)
        disk->close(fd);
    return is_synced ? DONE : report_errno(report, error, "cannot sync %s", directory);
}

enum outcome
restore_begin(const struct restore *self, struct report *report)
{
    const char *directory = self->workspace.directory, *name = self->backup->name;
    char *path = memory_print("%s/" RESTORING, directory);
    const int fd = disk->openat(AT_FDCWD, path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    enum outcome outcome = DONE;

    if (fd < 0 || disk_write_all(fd, name, strlen(name), 0) != 0 || disk->sync(fd) != 0)
        outcome = report_errno(report, errno, "cannot write %s", path);
    if (fd >= 0)
        disk->close(fd);
    free(path);
    return outcome == DONE ? sync_directory(directory, report) : outcome;
}

enum outcome
restore_end(const struct restore *self, struct report *report)
{
    char *path = memory_print("%s/" RESTORING, self->workspace.directory);
    enum outcome outcome = DONE;

    if (disk->unlinkat(AT_FDCWD, path, 0) != 0 && errno != ENOENT)
        outcome = report_errno(report, errno, "cannot remove %s", path);
    free(path);
    return outcome == DONE ? sync_directory(self->workspace.directory, report) : outcome;
}

/* ---- the owner ------------------------------------------------------------------------------- */

/*
 * If root restores for a server that runs as another user, the files must belong to the server's
 * user.
 *
 * The server's user owns the workspace.  If the workspace was on the lost disk, the new disk
 * belongs to root.  Then the owner of the backup's directory is the server's user.
 */

/* False: the directory is missing, or belongs to root. */
static bool
find_owner(const char *directory, struct stat *found)
{
    return disk->statat(AT_FDCWD, directory, found) == 0 && found->st_uid != 0;
}

/* A new disk belongs to root. */
static enum outcome
give(const char *directory, const struct stat *owner, struct report *report)
{
    struct stat found;

    if (disk->statat(AT_FDCWD, directory, &found) != 0 || found.st_uid != 0 ||
        chown(directory, owner->st_uid, owner->st_gid) == 0)
        return DONE;
    return report_errno(report, errno, "cannot change the owner of %.200s", directory);
}

static bool
become(const struct stat *owner)
{
    const struct passwd *user = getpwuid(owner->st_uid);
    const gid_t group = user ? user->pw_gid : owner->st_gid;

    return (user ? initgroups(user->pw_name, group) : setgroups(0, NULL)) == 0 &&
        setresgid(group, group, group) == 0 &&
        setresuid(owner->st_uid, owner->st_uid, owner->st_uid) == 0;
}

/* The place of a backup may hang, so the first look has a time limit. */
static enum outcome
find_user(const struct restore *self, bool may_be_new, struct stat *owner, bool *is_found,
    struct report *report)
{
    struct place place;
    enum outcome outcome;

    *is_found = find_owner(self->conf->workspace, owner);
    if (*is_found || !may_be_new || strcmp(self->backup->kind, "local") != 0)
        return DONE;
    outcome = restore_look(self->conf, self->backup, &place, report);
    *is_found = outcome == DONE && find_owner(self->backup->place, owner);
    return outcome;
}

enum outcome
restore_become_owner(const struct restore *self, bool may_be_new, struct report *report)
{
    const struct conf *conf = self->conf;
    bool is_found = false;
    struct stat owner;
    enum outcome outcome = DONE;

    if (geteuid() == 0)
        outcome = find_user(self, may_be_new, &owner, &is_found, report);
    if (!is_found)
        return outcome;
    outcome = give(conf->workspace, &owner, report);
    if (outcome == DONE && strcmp(conf->primary.kind, "local") == 0)
        outcome = give(conf->primary.place, &owner, report);
    if (outcome == DONE && !become(&owner))
        outcome = report_errno(report, errno, "cannot act as user %u", (unsigned) owner.st_uid);
    return outcome;
}
