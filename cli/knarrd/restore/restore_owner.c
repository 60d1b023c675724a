/*
 * If root restores for a server that runs as another user, the files must belong to the server's
 * user.
 *
 * The server's user owns the workspace.  If the workspace was on the lost disk, the new disk
 * belongs to root.  Then the owner of the backup's directory is the server's user.
 */

#include "base/disk.h"
#include "cli/knarrd/restore/restore_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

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
