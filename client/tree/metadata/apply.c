#include "client/tree/metadata/apply.h"

#include "base/disk.h"
#include "client/tree/metadata/xattr.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/magic.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#define UNCHANGED ((uint32_t) -1)

enum { OVERFLOW_ID = 65534 }; /* what stat() shows for a number that is not mapped */

struct change {
    const struct metadata *wanted;
    struct metadata found;
    int fd;
    bool blames_disk; /* for a refusal, which root would get, too */
    bool is_unmapped; /* this user namespace lacks a number, of the entry or of `wanted` */
    unsigned shortfalls;
    int error;
};

bool
metadata_is_fixed(int fd)
{
    const uint32_t exfat_magic = 0x2011bab0; /* not in older headers */
    struct statfs system;

    return fstatfs(fd, &system) == 0 &&
        (system.f_type == MSDOS_SUPER_MAGIC || (uint32_t) system.f_type == exfat_magic);
}

static bool
has_other(const struct metadata *found, const struct metadata *wanted, enum principal_kind kind)
{
    return found->owners[kind].id != wanted->owners[kind].id;
}

static bool
has_other_owners(const struct metadata *found, const struct metadata *wanted)
{
    return has_other(found, wanted, PRINCIPAL_USER) || has_other(found, wanted, PRINCIPAL_GROUP);
}

/* Where a row lacks an attribute for want of room, we can only tell whether those that it has are there. */
static bool
has_other_xattrs(const struct metadata *found, const struct metadata *wanted)
{
    const struct view present = bytes_view(&found->xattrs);

    if (!(wanted->omitted & METADATA_XATTR))
        return !view_equal(present, bytes_view(&wanted->xattrs));
    for (struct view rest = bytes_view(&wanted->xattrs); rest.length > 0;) {
        const size_t length =
            (size_t) ((const char *) memchr(rest.at, '\n', rest.length) - rest.at);

        if (!memmem(present.at, present.length, rest.at, length + 1))
            return true;
        rest = view_after(rest, length + 1);
    }
    return false;
}

static bool
differs_beyond_mode(const struct metadata *found, const struct metadata *wanted)
{
    return has_other_owners(found, wanted) || !acl_equal(&found->access, &wanted->access) ||
        !acl_equal(&found->defaults, &wanted->defaults) || has_other_xattrs(found, wanted);
}

bool
metadata_differs(const struct metadata *found, const struct metadata *wanted)
{
    if (S_ISLNK(found->mode))
        return has_other_owners(found, wanted);
    return found->mode != wanted->mode || differs_beyond_mode(found, wanted);
}

/* ---- the steps ------------------------------------------------------------------------------- */

/* Return true if a step has succeeded. A refusal is a shortfall, and no error. */
static bool
check(struct change *self, int error)
{
    if (error && error != EPERM && error != EACCES && error != EINVAL && error != ENOTSUP &&
        error != ENOSYS && !self->error)
        self->error = error;
    return !error;
}

static bool
set_mode(struct change *self, mode_t mode)
{
    return check(self, disk->chmod(self->fd, mode & ALLPERMS) == 0 ? 0 : errno);
}

/*
 * Leave only the rights that everybody has before and after the change. Otherwise the new group would
 * have the old group's rights for a moment, or the old mask would count without its ACL (A1).
 */
static void
close_meanwhile(struct change *self)
{
    const mode_t common = metadata_narrow_mode(&self->found) & metadata_narrow_mode(self->wanted);
    const mode_t for_all = common & (common >> 3) & S_IRWXO;
    const mode_t mode = (self->found.mode & ~(mode_t) (S_IRWXG | S_IRWXO)) | for_all << 3 |
        for_all | S_IWUSR; /* which we need to set an attribute */

    if (mode != self->found.mode)
        set_mode(self, mode);
}

/* Remove the attributes that the row lacks, unless the watcher may have been unable to store them. */
static void
remove_xattrs(struct change *self)
{
    struct bytes name = { NULL, 0, 0 }, value = { NULL, 0, 0 };

    if (self->wanted->omitted & METADATA_XATTR || !metadata_fits(&self->found))
        return;
    for (size_t at = 0; metadata_next_xattr(&self->found, &at, &name, &value);)
        xattr_remove(self->fd, name.at);
    bytes_free(&name);
    bytes_free(&value);
}

static void
set_xattrs(struct change *self)
{
    struct bytes name = { NULL, 0, 0 }, value = { NULL, 0, 0 };

    if (!has_other_xattrs(&self->found, self->wanted))
        return;
    remove_xattrs(self);
    for (size_t at = 0; metadata_next_xattr(self->wanted, &at, &name, &value);)
        if (xattr_set(self->fd, name.at, bytes_view(&value)) != 0)
            self->shortfalls |= SHORTFALL_XATTR;
    bytes_free(&name);
    bytes_free(&value);
}

static bool
set_owner(struct change *self, enum principal_kind kind)
{
    const uint32_t id = self->wanted->owners[kind].id;
    int error = 0;

    if (has_other(&self->found, self->wanted, kind) &&
        fchownat(self->fd, "", kind == PRINCIPAL_USER ? id : UNCHANGED,
            kind == PRINCIPAL_GROUP ? id : UNCHANGED, AT_EMPTY_PATH) != 0)
        error = errno;
    self->is_unmapped |= error == EINVAL;
    return check(self, error);
}

static bool
set_acl(struct change *self, const struct acl *found, const struct acl *wanted, const char *xattr)
{
    if (found->count + wanted->count == 0 || acl_write(wanted, self->fd, xattr) == 0)
        return true;
    self->shortfalls |= SHORTFALL_DISK;
    if (found->count > 0)
        check(self, acl_write(&(struct acl){ NULL, 0 }, self->fd, xattr));
    return false;
}

/* With another group, some move from the group to others, and some the other way. */
static mode_t
narrow_for_any_group(const struct metadata *wanted)
{
    const mode_t mode = acl_narrow(&wanted->access, wanted->mode);
    const mode_t for_all = mode & (mode >> 3) & S_IRWXO;

    return (mode & ~(mode_t) (S_ISGID | S_IRWXG | S_IRWXO)) | for_all << 3 | for_all;
}

/*
 * Return true if only the disk can keep us from setting an owner. Being root is not enough: a container
 * may have dropped the capability or lack the number, and a server of NFS may distrust us.
 * Test: a_root_that_may_not_set_an_owner_fails, in restore_owners_story.py.
 */
static bool
may_set_owners(const struct change *self)
{
    struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {};

    return !self->is_unmapped && syscall(SYS_capget, &header, sets) == 0 &&
        sets[0].effective & 1U << CAP_CHOWN;
}

static bool
is_on_nfs(int fd)
{
    struct statfs system;

    return fstatfs(fd, &system) == 0 && system.f_type == NFS_SUPER_MAGIC;
}

/* `shortfalls` count unless the disk is to blame. */
static void
note_refusal(struct change *self, unsigned shortfalls)
{
    const bool blames_disk =
        self->blames_disk || may_set_owners(self) || metadata_is_fixed(self->fd);

    self->shortfalls |= blames_disk && !is_on_nfs(self->fd) ? SHORTFALL_DISK : shortfalls;
}

static unsigned
needs_root_if(bool costs_access)
{
    return costs_access ? SHORTFALL_NEEDS_ROOT : 0;
}

/* Set all but the mode, and return the mode that then fits. */
static mode_t
set_all_but_mode(struct change *self)
{
    const struct metadata *wanted = self->wanted;
    const struct acl none = { NULL, 0 };
    mode_t mode = wanted->mode;
    bool has_group;

    close_meanwhile(self);
    set_xattrs(self);
    has_group = set_owner(self, PRINCIPAL_GROUP);
    if (!has_group) {
        mode = narrow_for_any_group(wanted);
        note_refusal(self, needs_root_if(mode != wanted->mode || wanted->access.count > 0));
    }
    if (!set_owner(self, PRINCIPAL_USER))
        note_refusal(self,
            SHORTFALL_OWNER |
                needs_root_if(
                    wanted->owners[PRINCIPAL_USER].id != 0 && (mode >> 6 & ~mode & S_IRWXO)));
    if (!set_acl(self, &self->found.access, has_group ? &wanted->access : &none, ACL_ACCESS_XATTR))
        mode = acl_narrow(&wanted->access, mode);
    set_acl(self, &self->found.defaults, &wanted->defaults, ACL_DEFAULT_XATTR);
    return mode;
}

/* A program keeps its set-user-id bit as long as it keeps its owners, but never gets one (M4). */
static void
change_entry(struct change *self, const struct stat *before)
{
    const bool keeps_bits =
        S_ISREG(before->st_mode) && !has_other_owners(&self->found, self->wanted);
    const mode_t mode = differs_beyond_mode(&self->found, self->wanted) ? set_all_but_mode(self)
                                                                        : self->wanted->mode;
    struct stat after;

    self->blames_disk |= before->st_uid == geteuid();
    if (!set_mode(self, mode | (keeps_bits ? before->st_mode & (S_ISUID | S_ISGID) : 0)))
        note_refusal(self, SHORTFALL_NEEDS_ROOT);
    else if (fstat(self->fd, &after) == 0 && (after.st_mode ^ mode) & ACCESSPERMS)
        self->shortfalls |= SHORTFALL_DISK;
}

int
metadata_apply(const struct metadata *wanted, int fd, bool is_new, unsigned *shortfalls)
{
    struct change self = { wanted, .fd = fd };
    struct stat before;

    if (fstat(fd, &before) != 0)
        return errno;
    if ((before.st_mode ^ wanted->mode) & S_IFMT)
        return ESTALE; /* somebody has put another entry there */
    self.blames_disk = is_new && before.st_uid != geteuid();
    self.is_unmapped = !is_new && before.st_uid == OVERFLOW_ID;
    self.error = metadata_read(&self.found, fd, &before);
    if (!self.error && S_ISLNK(before.st_mode)) {
        if (!set_owner(&self, PRINCIPAL_GROUP))
            note_refusal(&self, 0);
        if (!set_owner(&self, PRINCIPAL_USER))
            note_refusal(&self, SHORTFALL_OWNER);
    } else if (!self.error && metadata_differs(&self.found, wanted)) {
        change_entry(&self, &before);
    }
    metadata_fini(&self.found);
    *shortfalls |= self.shortfalls;
    return self.error;
}
