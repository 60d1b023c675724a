#include "cli/setup/owner.h"

#include "backends/place/marker.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/system/rights.h"
#include "cli/setup/pinned.h"
#include "conf/invitation.h"
#include "conf/places.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Stat the directory, or the link of a user.  False: it is missing, or belongs to root. */
static bool
find_owner(const char *directory, struct stat *found)
{
    return disk->statat(AT_FDCWD, directory, found) == 0 &&
        (found->st_uid != 0 || (stat(directory, found) == 0 && found->st_uid != 0));
}

/* ---- giving a directory away --------------------------------------------------------------- */

bool
owner_may_take_workspace(const char *directory)
{
    struct dirent **entries = NULL;
    const int count = scandir(directory, &entries, NULL, NULL);
    bool has_own = false,
         has_others = count < 0 && errno != ENOENT && errno != EACCES && errno != ENOTDIR;

    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;

        has_own |= strcmp(name, INTERNAL_PREFIX) == 0 || strcmp(name, "viking") == 0;
        has_others |= name[0] != '.' && name_shows_use(name);
        free(entries[i]);
    }
    free(entries);
    return has_own || !has_others;
}

/* Return true if the directory is unused, or is a workspace or a place of knarr's. */
static bool
may_give(const struct conf *conf, const struct pinned *directory)
{
    struct stat marker;

    for (size_t b = 0; b < conf->backup_count; b++)
        if (strcmp(directory->name, conf->workspace) == 0 &&
            path_is_under(view_of(conf->backups[b].place), view_of(conf->workspace)))
            return true;
    return owner_may_take_workspace(directory->path) ||
        disk->statat(directory->fd, PLACE_MARKER_NAME, &marker) == 0;
}

/*
 * Give a directory to the owner, if it belongs to root, as a new disk does. If we leave it alone, the
 * owner's first access fails with advice.
 */
static enum outcome
give(const struct conf *conf, const char *path, const struct stat *owner, struct report *report)
{
    struct pinned directory;
    enum outcome outcome = DONE;
    struct stat found;

    if (pinned_open(&directory, path, report) == DONE && disk->stat(directory.fd, &found) == 0 &&
        found.st_uid == 0 && may_give(conf, &directory) &&
        fchownat(directory.fd, "", owner->st_uid, owner->st_gid, AT_EMPTY_PATH) != 0 &&
        errno != EPERM && errno != ENOTSUP && errno != ENOSYS) /* a disk without owners */
        outcome = report_errno(report, errno, "cannot change the owner of %.200s", path);
    return pinned_close(&directory, outcome, report);
}

/* Create a missing directory, because the user may not be allowed to. */
static void
create(const char *path, mode_t mode, bool with_parents)
{
    const mode_t mask = umask(022); /* the user must pass through new parents */
    char *above = view_dup(path_parent(view_of(path)));
    struct report ignored;
    struct pinned parent;
    const enum outcome outcome = with_parents
        ? pinned_make(&parent, above, 0755, OWNER_UNCHANGED, &ignored)
        : pinned_open(&parent, above, &ignored);

    if (outcome == DONE)
        disk->mkdirat(parent.fd, path_name(view_of(path)).at, mode);
    pinned_close(&parent, outcome, &ignored);
    umask(mask);
    free(above);
}

static enum outcome
provide(const struct conf *conf, const char *path, const struct stat *owner, struct report *report)
{
    create(path, 0750, true);
    return give(conf, path, owner, report);
}

enum outcome
owner_give_workspace(const struct conf *conf, uid_t owner, struct report *report)
{
    const struct passwd *user = getpwuid(owner);
    const struct stat model = { .st_uid = owner, .st_gid = user ? user->pw_gid : (gid_t) -1 };

    return geteuid() == 0 && owner != 0 ? give(conf, conf->workspace, &model, report) : DONE;
}

/* ---- the server's user --------------------------------------------------------------------- */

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
        create(conf->workspace, 0755, false);
        outcome = give(conf, conf->workspace, &owner, report);
    }
    if (outcome == DONE && may_be_new && strcmp(conf->primary.kind, "local") == 0)
        outcome = path_is_under(view_of(conf->primary.place), view_of(conf->workspace))
            ? give(conf, conf->primary.place, &owner, report)
            : provide(conf, conf->primary.place, &owner, report);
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
        provide(conf, directory, &owner, &ignored);
}
