#include "cli/knarrd/owner.h"

#include "actors/server/places/identity.h"
#include "base/disk.h"

#include <czmq.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <unistd.h>

enum { ANSWER_MS = 10000 };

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
        lchown(directory, owner->st_uid, owner->st_gid) == 0)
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
static bool
find_in_backups(const struct conf *conf, struct stat *owner)
{
    struct report untold;
    struct place place;

    for (size_t b = 0; b < conf->backup_count; b++)
        if (strcmp(conf->backups[b].kind, "local") == 0 &&
            place_look_at(conf, &conf->backups[b], NULL, ANSWER_MS, &place, &untold) == DONE &&
            place.marker.id[0])
            return find_owner(conf->backups[b].place, owner);
    return false;
}

enum outcome
owner_become(const struct conf *conf, bool may_be_new, struct report *report)
{
    enum outcome outcome = DONE;
    struct stat owner;

    if (geteuid() != 0 ||
        !(find_owner(conf->workspace, &owner) || (may_be_new && find_in_backups(conf, &owner))))
        return DONE;
    if (may_be_new) {
        disk->mkdirat(AT_FDCWD, conf->workspace, 0755);
        outcome = give(conf->workspace, &owner, report);
    }
    if (outcome == DONE && may_be_new && strcmp(conf->primary.kind, "local") == 0)
        outcome = give(conf->primary.place, &owner, report);
    if (outcome == DONE && !become(&owner))
        outcome = report_errno(report, errno, "cannot act as user %u", (unsigned) owner.st_uid);
    return outcome;
}

void
owner_provide(const struct conf *conf, const char *directory)
{
    struct report untold;
    struct stat owner;

    if (geteuid() != 0 || !find_owner(conf->workspace, &owner))
        return;
    umask(022); /* the user must pass through new parents */
    if (access(directory, F_OK) != 0 && zsys_dir_create("%s", directory) == 0)
        chmod(directory, 0750);
    give(directory, &owner, &untold);
}
