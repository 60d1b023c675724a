/*
 * The kernel's form of an ACL is a version of 4 bytes, and then 8 bytes for each entry: the tag, the
 * rights and the number, all little-endian (linux/posix_acl_xattr.h). The kernel checks the order of
 * the entries, so a forged ACL can only fail to be set.
 */
#include "client/tree/metadata/acl.h"

#include "client/tree/metadata/xattr.h"

#include <endian.h>
#include <errno.h>
#include <linux/posix_acl_xattr.h>

enum { ALL_RIGHTS = 7, GROUP_SHIFT = 3, OWNER_SHIFT = 6 };

static const struct {
    char letter;
    uint16_t tag, named_tag;
} classes[] = {
    { 'u', ACL_USER_OBJ, ACL_USER },
    { 'g', ACL_GROUP_OBJ, ACL_GROUP },
    { 'm', ACL_MASK, 0 },
    { 'o', ACL_OTHER, 0 },
};

enum { CLASSES = sizeof classes / sizeof *classes };

void
acl_fini(struct acl *self)
{
    free(self->at);
    *self = (struct acl){ NULL, 0 };
}

static void
add(struct acl *self, const struct acl_entry *entry)
{
    self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
    self->at[self->count++] = *entry;
}

bool
acl_entry_is_named(const struct acl_entry *entry, enum principal_kind *kind)
{
    *kind = entry->tag == ACL_USER ? PRINCIPAL_USER : PRINCIPAL_GROUP;
    return entry->tag == ACL_USER || entry->tag == ACL_GROUP;
}

static const struct acl_entry *
find(const struct acl *self, uint16_t tag, uint32_t id)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->at[i].tag == tag && self->at[i].named.id == id)
            return &self->at[i];
    return NULL;
}

bool
acl_equal(const struct acl *one, const struct acl *other)
{
    for (size_t i = 0; i < one->count; i++) {
        const struct acl_entry *match = find(other, one->at[i].tag, one->at[i].named.id);

        if (!match || match->rights != one->at[i].rights)
            return false;
    }
    return one->count == other->count;
}

/* ---- the kernel's form ----------------------------------------------------------------------- */

int
acl_read(struct acl *self, int fd, const char *xattr)
{
    struct bytes value = { NULL, 0, 0 };
    const int error = xattr_get(fd, xattr, &value);
    struct posix_acl_xattr_entry raw;

    *self = (struct acl){ NULL, 0 };
    for (size_t at = sizeof(struct posix_acl_xattr_header); at + sizeof raw <= value.length;
         at += sizeof raw) {
        struct acl_entry entry = { .tag = 0 };
        enum principal_kind kind;

        memcpy(&raw, value.at + at, sizeof raw);
        entry.tag = le16toh(raw.e_tag);
        entry.rights = le16toh(raw.e_perm) & ALL_RIGHTS;
        if (acl_entry_is_named(&entry, &kind))
            entry.named = principal_of(kind, le32toh(raw.e_id));
        add(self, &entry);
    }
    bytes_free(&value);
    return error == ENODATA || error == ENOTSUP ? 0 : error;
}

int
acl_write(const struct acl *self, int fd, const char *xattr)
{
    const struct posix_acl_xattr_header header = { htole32(POSIX_ACL_XATTR_VERSION) };
    struct bytes value = { NULL, 0, 0 };
    int error;

    if (self->count == 0) {
        error = xattr_remove(fd, xattr);
        return error == ENODATA ? 0 : error;
    }
    bytes_add(&value, (struct view){ (const char *) &header, sizeof header });
    for (const struct acl_entry *entry = self->at; entry < self->at + self->count; entry++) {
        const struct posix_acl_xattr_entry raw = { htole16(entry->tag), htole16(entry->rights),
            htole32(entry->named.id) };

        bytes_add(&value, (struct view){ (const char *) &raw, sizeof raw });
    }
    error = xattr_set(fd, xattr, bytes_view(&value));
    bytes_free(&value);
    return error;
}

/* ---- the text -------------------------------------------------------------------------------- */

static void
print_entry(const struct acl_entry *entry, struct bytes *text)
{
    const char rights[] = { ':', entry->rights & ACL_READ ? 'r' : '-',
        entry->rights & ACL_WRITE ? 'w' : '-', entry->rights & ACL_EXECUTE ? 'x' : '-', '\0' };

    for (size_t i = 0; i < CLASSES; i++)
        if (entry->tag == classes[i].tag || entry->tag == classes[i].named_tag)
            bytes_add(text, (struct view){ &classes[i].letter, 1 });
    bytes_add_text(text, ":");
    if (acl_entry_is_named(entry, &(enum principal_kind){ 0 }))
        principal_print(&entry->named, text);
    bytes_add_text(text, rights);
}

void
acl_print(const struct acl *self, struct bytes *text)
{
    for (size_t i = 0; i < self->count; i++) {
        bytes_add_text(text, i > 0 ? "," : "");
        print_entry(&self->at[i], text);
    }
}

static bool
parse_entry(struct acl *self, struct view text)
{
    const size_t shortest = strlen("u::rwx");
    struct acl_entry entry = { .tag = 0 };
    struct view named;
    const char *rights;

    if (text.length < shortest)
        return false;
    named = (struct view){ text.at + 2, text.length - shortest };
    rights = named.at + named.length + 1;
    for (size_t i = 0; i < CLASSES; i++)
        if (text.at[0] == classes[i].letter)
            entry.tag = named.length > 0 ? classes[i].named_tag : classes[i].tag;
    entry.rights = (rights[0] == 'r' ? ACL_READ : 0) | (rights[1] == 'w' ? ACL_WRITE : 0) |
        (rights[2] == 'x' ? ACL_EXECUTE : 0);
    if (entry.tag == 0 || text.at[1] != ':' || rights[-1] != ':' ||
        (named.length > 0 && !principal_parse(&entry.named, named)))
        return false;
    add(self, &entry);
    return true;
}

bool
acl_parse(struct acl *self, struct view text)
{
    bool is_valid = true;

    *self = (struct acl){ NULL, 0 };
    while (is_valid && text.length > 0) {
        const char *comma = memchr(text.at, ',', text.length);
        const size_t length = comma ? (size_t) (comma - text.at) : text.length;

        is_valid = parse_entry(self, (struct view){ text.at, length });
        text = view_after(text, length + (comma != NULL));
    }
    if (is_valid && find(self, ACL_USER_OBJ, 0) && find(self, ACL_GROUP_OBJ, 0) &&
        find(self, ACL_OTHER, 0))
        return true;
    acl_fini(self);
    return false;
}

/* ---- who may do what ------------------------------------------------------------------------- */

static mode_t
rights_of(const struct acl *self, uint16_t tag, mode_t otherwise)
{
    const struct acl_entry *entry = find(self, tag, 0);

    return entry ? entry->rights : otherwise;
}

mode_t
acl_mode(const struct acl *self)
{
    return rights_of(self, ACL_USER_OBJ, 0) << OWNER_SHIFT |
        rights_of(self, ACL_MASK, rights_of(self, ACL_GROUP_OBJ, 0)) << GROUP_SHIFT |
        rights_of(self, ACL_OTHER, 0);
}

static mode_t
mask_of(mode_t mode)
{
    return mode >> GROUP_SHIFT & ALL_RIGHTS;
}

/*
 * An entry can also take rights away, as in "u:eve:---,o::r--". Without the ACL, a named user falls to
 * the group or to others, and the members of a named group fall to others.
 */
mode_t
acl_narrow(const struct acl *self, mode_t mode)
{
    mode_t group = mask_of(mode), others = mode & ALL_RIGHTS;

    for (size_t i = 0; i < self->count; i++) {
        const uint16_t tag = self->at[i].tag;
        const mode_t rights = self->at[i].rights & mask_of(mode);

        if (tag == ACL_USER || tag == ACL_GROUP_OBJ)
            group &= rights;
        if (tag == ACL_USER || tag == ACL_GROUP)
            others &= rights;
    }
    return (mode & ~(mode_t) 077) | group << GROUP_SHIFT | others;
}

/* What somebody may do at least and at most. We do not know who is in which group. */
struct range {
    mode_t least, most;
};

static struct range
rights_of_anybody(struct permissions self)
{
    const mode_t narrowed = acl_narrow(self.acl, self.mode);

    return (struct range){ mask_of(narrowed) & narrowed,
        mask_of(self.mode) | (self.mode & ALL_RIGHTS) };
}

static struct range
rights_of_user(struct permissions self, uint32_t id)
{
    const struct acl_entry *named = find(self.acl, ACL_USER, id);
    const mode_t rights = named ? named->rights & mask_of(self.mode) : 0;

    return named ? (struct range){ rights, rights } : rights_of_anybody(self);
}

/* The members may have more through another group, which is then compared itself. */
static struct range
rights_of_group(struct permissions self, uint32_t id)
{
    const struct acl_entry *named = find(self.acl, ACL_GROUP, id);
    const mode_t own = id == self.group ? rights_of(self.acl, ACL_GROUP_OBJ, ALL_RIGHTS) : 0;
    const mode_t rights = (own | (named ? named->rights : 0)) & mask_of(self.mode);

    if (named || id == self.group)
        return (struct range){ rights, rights };
    return (struct range){ rights_of_anybody(self).least, self.mode & ALL_RIGHTS };
}

static bool
may_gain(struct range (*rights)(struct permissions, uint32_t), uint32_t id, struct permissions one,
    struct permissions other)
{
    return rights(one, id).most & ~rights(other, id).least;
}

static bool
named_may_gain(const struct acl *acl, struct permissions one, struct permissions other)
{
    enum principal_kind kind;

    for (size_t i = 0; i < acl->count; i++)
        if (acl_entry_is_named(&acl->at[i], &kind) &&
            may_gain(kind == PRINCIPAL_USER ? rights_of_user : rights_of_group, acl->at[i].named.id,
                one, other))
            return true;
    return false;
}

bool
permissions_exceed(struct permissions one, struct permissions other)
{
    return one.mode & ~other.mode & ALL_RIGHTS ||
        may_gain(rights_of_group, one.group, one, other) ||
        may_gain(rights_of_group, other.group, one, other) || named_may_gain(one.acl, one, other) ||
        named_may_gain(other.acl, one, other);
}
