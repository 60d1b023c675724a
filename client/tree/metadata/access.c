#include "client/tree/metadata/access.h"

#include "base/attributes.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "client/tree/metadata/metadata.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#define OWNER_LINE METADATA_PREFIX "owner"

enum { GROUP_SHIFT = 3 };

static char *first_withheld;

/* ---- the row --------------------------------------------------------------------------------- */

/* On another machine, the number may belong to somebody else. */
static uint32_t
id_here(const struct principal *stored, enum principal_kind kind)
{
    if (stored->id == ACCESS_UNSTATED)
        return ACCESS_UNSTATED;
    if (stored->id >= ACCESS_ANYBODY ||
        (*stored->name && strcmp(stored->name, principal_of(kind, stored->id).name) != 0))
        return ACCESS_NOBODY;
    return stored->id;
}

struct stored_access
access_parse(const char *attributes)
{
    static const struct usual_owners unstated = { .are_known = true,
        .stored = { { .id = ACCESS_UNSTATED }, { .id = ACCESS_UNSTATED } },
        .here = { ACCESS_UNSTATED, ACCESS_UNSTATED } };
    struct stored_access self = { ACCESS_UNSTATED, ACCESS_UNSTATED, .has_acl = false };
    struct usual_owners own;
    struct metadata row;

    if (!attributes || !metadata_has_lines(attributes))
        return self;
    own = usual_owners_parse(attributes); /* if this is a folder's top */
    row = metadata_parse(&(struct knarr_entry){ .attributes = attributes },
        own.are_known ? &own : &unstated);
    if (row.is_known)
        self = (struct stored_access){ id_here(&row.owners[PRINCIPAL_USER], PRINCIPAL_USER),
            id_here(&row.owners[PRINCIPAL_GROUP], PRINCIPAL_GROUP),
            .has_acl = row.access.count > 0 || row.omitted & METADATA_ACL,
            .has_unusual_owner = attributes_get(attributes, OWNER_LINE).at };
    else
        self.group = ACCESS_NOBODY; /* it may have been an unusual one */
    metadata_fini(&row);
    return self;
}

struct stored_access
access_parse_below(const char *attributes, const struct stored_access *directory)
{
    struct stored_access self = access_parse(attributes);

    if (directory->has_unusual_owner && !attributes_get(attributes, OWNER_LINE).at)
        self.owner = ACCESS_NOBODY;
    return self;
}

/* ---- modes ----------------------------------------------------------------------------------- */

/* Return the part of a mode that is safe with any group, and with any ACL. */
static mode_t
narrow_for_any_group(mode_t mode)
{
    const mode_t for_all = mode & (mode >> GROUP_SHIFT) & S_IRWXO;

    return (mode & S_IRWXU) | for_all << GROUP_SHIFT | for_all;
}

/* With an ACL, the group's bits are the mask, and so count for everybody whom the ACL names. */
static bool
favours_group(mode_t mode)
{
    return (mode >> GROUP_SHIFT) & ~mode & S_IRWXO;
}

static bool
has_other_group(const struct stat *found, const struct stored_access *access)
{
    return access->group != ACCESS_UNSTATED && access->group != found->st_gid;
}

/* Return true if the row has the narrowed mode of just such an entry. A chmod would lock people out. */
static bool
is_original(const struct stat *found, const struct acl *acl, mode_t mode,
    const struct stored_access *access)
{
    const struct metadata entry = { .mode = found->st_mode, .access = *acl };

    return (acl->count == 0 || access->has_acl) && metadata_narrow_mode(&entry) == mode;
}

/* Return the whole mode for an entry. `has_acl`: it keeps an ACL. */
static mode_t
safe_mode(const struct stat *found, bool has_acl, mode_t mode, const struct stored_access *access)
{
    if (has_other_group(found, access))
        mode = narrow_for_any_group(mode);
    if (has_acl)
        mode &= ~(mode_t) S_IRWXG | found->st_mode | (mode & S_IRWXO) << GROUP_SHIFT;
    if (S_ISDIR(found->st_mode) && mode & ~found->st_mode & S_IWOTH)
        mode |= S_ISVTX;
    return mode | (found->st_mode & (S_ISUID | S_ISGID | S_ISVTX));
}

static bool
change_mode(int fd, const struct stat *found, mode_t mode)
{
    return (found->st_mode & ALLPERMS) == mode || disk->chmod(fd, mode) == 0;
}

/* False: the entry keeps an ACL. */
static bool
remove_acl(int fd)
{
    struct acl acl;
    bool has_acl;

    acl_read(&acl, fd, ACL_ACCESS_XATTR);
    has_acl = acl.count > 0;
    acl_fini(&acl);
    return !has_acl || acl_write(&(struct acl){ NULL, 0 }, fd, ACL_ACCESS_XATTR) == 0;
}

bool
access_set_new(int fd, mode_t mode, const struct stored_access *access)
{
    const bool has_acl = favours_group(mode) && !remove_acl(fd);
    struct stat found;

    return fstat(fd, &found) == 0 &&
        change_mode(fd, &found, safe_mode(&found, has_acl, mode, access));
}

static bool
set_existing(int fd, mode_t mode, const struct stored_access *access)
{
    struct stat found;
    struct acl acl;
    bool is_set;

    if (fstat(fd, &found) != 0)
        return false;
    if (S_ISLNK(found.st_mode) || (found.st_mode & ACCESSPERMS) == mode)
        return true;
    acl_read(&acl, fd, ACL_ACCESS_XATTR);
    is_set = is_original(&found, &acl, mode, access) ||
        change_mode(fd, &found, safe_mode(&found, acl.count > 0, mode, access));
    acl_fini(&acl);
    return is_set;
}

bool
access_set_existing(struct tree_file file, mode_t mode, const struct stored_access *access)
{
    const int fd = nofollow_open(file.top_fd, file.below, O_PATH | O_NOFOLLOW);
    const bool is_set = fd >= 0 && set_existing(fd, mode, access);

    if (fd >= 0)
        close(fd);
    return is_set;
}

/* ---- owners ---------------------------------------------------------------------------------- */

/* Go up from `directory` to the first one that is not this user's. False: there is none. */
static bool
find_foreign_ancestor(int directory, uid_t user, struct stat *found)
{
    int fd = dup(directory);
    struct stat below = { .st_ino = 0 };

    while (fd >= 0 && fstat(fd, found) == 0 && found->st_uid == user &&
        (found->st_ino != below.st_ino || found->st_dev != below.st_dev)) {
        const int child = fd;

        below = *found;
        fd = openat(child, "..", O_PATH | O_DIRECTORY | O_CLOEXEC);
        close(child);
    }
    if (fd < 0)
        return false;
    close(fd);
    return found->st_uid != user;
}

/*
 * Return true if the owner of `holder`, which is `directory` or an entry of it, may have an entry with
 * this mode. She may if she could read the stored one, or if she cannot have taken that place herself.
 */
static bool
may_own(const struct stat *holder, int directory, mode_t mode, const struct stored_access *access)
{
    const mode_t needed = S_ISDIR(mode) ? S_IROTH | S_IXOTH : S_IROTH;
    const uid_t user = holder->st_uid;
    struct stat above = { .st_mode = 0 };
    bool is_in_group;

    if (user == geteuid() || user == 0 || user == access->owner ||
        access->owner == ACCESS_ANYBODY || (mode & needed) == needed)
        return true;
    if (find_foreign_ancestor(directory, user, &above) && above.st_mode & S_IWOTH)
        return false;
    is_in_group =
        holder->st_gid == (access->group == ACCESS_UNSTATED ? above.st_gid : access->group);
    if (is_in_group && (mode >> GROUP_SHIFT & needed) == needed)
        return true;
    return access->owner == ACCESS_UNSTATED && (above.st_uid == user || !(above.st_mode & S_IWGRP));
}

void
access_note_withheld(const char *path)
{
    if (!first_withheld)
        first_withheld = memory_print("%s", path);
}

const char *
access_first_withheld(void)
{
    return first_withheld;
}

/* `mode` has the type of the new entry. */
static void
keep_owner(int fd, int directory, const char *replaced, const char *path, mode_t mode,
    const struct stored_access *access)
{
    struct stat holder;

    if (!local_find_owner(directory, replaced, &holder))
        return;
    if (may_own(&holder, directory, mode, access))
        local_give_owner(fd, &holder);
    else if (geteuid() == 0)
        access_note_withheld(path);
}

/* 1.1 has stored the mask of an ACL as the group's rights. The replaced file may still have that ACL. */
static mode_t
narrow_by_replaced(int directory, const char *name, mode_t mode)
{
    const int fd =
        favours_group(mode) ? openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC) : -1;
    struct acl acl;

    if (fd < 0)
        return mode;
    acl_read(&acl, fd, ACL_ACCESS_XATTR);
    mode = acl_narrow(&acl, mode);
    acl_fini(&acl);
    close(fd);
    return mode;
}

bool
access_set_replacement(int fd, int directory, struct tree_file replaced, mode_t mode,
    const struct stored_access *access)
{
    const char *name = local_name(replaced.below);

    mode = narrow_by_replaced(directory, name, mode & ACCESSPERMS);
    keep_owner(fd, directory, name, replaced.path, S_IFREG | mode, access);
    return access_set_new(fd, mode, access);
}

/* A disk without modes refuses them. The caller reports that when it sets the final mode. */
int
access_make_directory(int parent, const char *name, const char *path, mode_t mode,
    const struct stored_access *access, bool *is_new)
{
    const mode_t harmless = narrow_for_any_group(mode) & ~(mode_t) (S_IWGRP | S_IWOTH);
    const int fd = local_create_directory(parent, name, harmless, is_new);

    if (*is_new) {
        keep_owner(fd, parent, NULL, path, S_IFDIR | mode, access);
        access_set_new(fd, mode, access);
    }
    return fd;
}

/* We leave a directory alone if it has the stored mode, even if that lets another group in. */
static bool
admits_other_group(const struct stat *found, mode_t mode, const struct stored_access *access)
{
    return (found->st_mode & ACCESSPERMS) == mode && (mode & (S_IXGRP | S_IXOTH)) == S_IXGRP &&
        has_other_group(found, access);
}

bool
access_is_exposed(struct tree_file directory, mode_t mode, const struct stored_access *access,
    bool has_failed_chmod)
{
    const int fd = nofollow_open(directory.top_fd, directory.below, O_PATH | O_DIRECTORY);
    struct stat found;
    const bool is_exposed = fd >= 0 && fstat(fd, &found) == 0 &&
        (!may_own(&found, fd, S_IFDIR | mode, access) || admits_other_group(&found, mode, access) ||
            (has_failed_chmod && found.st_mode & ~mode & (S_IXGRP | S_IXOTH)));

    if (fd >= 0)
        close(fd);
    return is_exposed;
}
