#ifndef CLIENT_TREE_METADATA_ACL_H
#define CLIENT_TREE_METADATA_ACL_H

/*
 * acl - a POSIX access control list, as in acl(5). In a row, it has the short form of setfacl(1):
 *
 *     u::rw-,u:1001(bob):rw-,g::---,m::rw-,o::---
 *
 * The group bits in the mode of a file with an ACL are not the group's rights, but the *mask*, which
 * limits all entries except those of the owner and of others. The file above has the mode 0660.
 * Whoever copies only that mode opens the file to the whole group; see acl_narrow().
 */

#include "base/system/principal.h"

#include <linux/posix_acl.h>
#include <sys/types.h>

#define ACL_ACCESS_XATTR "system.posix_acl_access"
#define ACL_DEFAULT_XATTR "system.posix_acl_default"

struct acl_entry {
    uint16_t tag, rights;   /* ACL_USER_OBJ and so on; 0 to 7, as in a mode */
    struct principal named; /* with ACL_USER and ACL_GROUP */
};

/* A zeroed struct stands for no ACL. */
struct acl {
    struct acl_entry *at;
    size_t count;
};

void acl_fini(struct acl *);

/* Read or set the ACL with this attribute's name. To set an empty one removes it. 0 or an errno. */
int acl_read(struct acl *, int fd, const char *xattr);
int acl_write(const struct acl *, int fd, const char *xattr);

void acl_print(const struct acl *, struct bytes *text);
bool acl_parse(struct acl *, struct view text);         /* false: malformed, and the ACL is empty */
bool acl_equal(const struct acl *, const struct acl *); /* by numbers, not by names */

/* Return true for the entry of a named user or group, and tell which it is. */
bool acl_entry_is_named(const struct acl_entry *, enum principal_kind *);
/* Return the permission bits that stat() shows for a file with this ACL, which must not be empty. */
mode_t acl_mode(const struct acl *);
/* Return the widest part of `mode` that gives nobody more than `mode` does together with the ACL. */
mode_t acl_narrow(const struct acl *, mode_t mode);

/* Who may do what with a file, apart from its owner. */
struct permissions {
    uint32_t group;
    mode_t mode;
    const struct acl *acl;
};

/* Return true if somebody may have a right with the first permissions that she lacks with the second. */
bool permissions_exceed(struct permissions, struct permissions);

#endif
