#include "cli/setup/owner.h"

#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "conf/places.h"

#include <czmq.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <unistd.h>

/* Stat the directory.  False: the directory is missing, or belongs to root. */
static bool
find_owner(const char *directory, struct stat *found)
{
    return disk->statat(AT_FDCWD, directory, found) == 0 && found->st_uid != 0;
}

/* Give a directory to the owner, if the directory belongs to root, as a new disk does. */
static enum outcome
give(const char *directory, const struct stat *owner, struct report *report)
{
    struct stat found;

    if (disk->statat(AT_FDCWD, directory, &found) != 0 || found.st_uid != 0 ||
        lchown(directory, owner->st_uid, owner->st_gid) == 0)
        return DONE;
    return report_errno(report, errno, "cannot change the owner of %.200s", directory);
}

/* Like give(), but create a missing directory first, because the user may not be allowed to. */
static enum outcome
provide(const char *directory, const struct stat *owner, struct report *report)
{
    const mode_t mask = umask(022); /* the user must pass through new parents */

    if (access(directory, F_OK) != 0 && zsys_dir_create("%s", directory) == 0)
        chmod(directory, 0750);
    umask(mask);
    return give(directory, owner, report);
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

/* Find the user of a server without a workspace. False: root. */
static bool
find_by_configuration(const struct conf *conf, struct stat *owner)
{
    const struct passwd *user = getpwnam(SERVICE_USER);
    struct stat service;

    if (stat(conf->file, owner) != 0)
        return false;
    if (user && stat(SERVICE_CONF, &service) == 0 && service.st_dev == owner->st_dev &&
        service.st_ino == owner->st_ino) {
        owner->st_uid = user->pw_uid;
        owner->st_gid = user->pw_gid;
    }
    return owner->st_uid != 0;
}

/* Find the server's user for a recovery. False: root. */
static bool
find_for_recovery(const struct conf *conf, struct stat *owner)
{
    char *state = memory_print("%s/" INTERNAL_PREFIX, conf->workspace);
    bool is_found;

    if (find_owner(conf->workspace, owner))
        is_found = true;
    else if (access(state, F_OK) == 0)
        is_found = find_owner(state, owner);
    else
        is_found = find_by_configuration(conf, owner);
    free(state);
    return is_found;
}

uid_t
owner_after_recovery(const struct conf *conf)
{
    struct stat owner;

    return geteuid() == 0 && find_for_recovery(conf, &owner) ? owner.st_uid : geteuid();
}

enum outcome
owner_become(const struct conf *conf, bool may_be_new, struct report *report)
{
    enum outcome outcome = DONE;
    struct stat owner;

    if (geteuid() != 0)
        return DONE;
    if (may_be_new ? !find_for_recovery(conf, &owner) : !find_owner(conf->workspace, &owner))
        return DONE;
    if (may_be_new) {
        disk->mkdirat(AT_FDCWD, conf->workspace, 0755);
        outcome = give(conf->workspace, &owner, report);
    }
    if (outcome == DONE && may_be_new && strcmp(conf->primary.kind, "local") == 0)
        outcome = path_is_under(view_of(conf->primary.place), view_of(conf->workspace))
            ? give(conf->primary.place, &owner, report)
            : provide(conf->primary.place, &owner, report);
    if (outcome == DONE && !become(&owner))
        outcome = report_errno(report, errno, "cannot act as user %u", (unsigned) owner.st_uid);
    return outcome;
}

void
owner_provide(const struct conf *conf, const char *directory)
{
    struct report ignored;
    struct stat owner;

    if (geteuid() == 0 && find_owner(conf->workspace, &owner))
        provide(directory, &owner, &ignored);
}
