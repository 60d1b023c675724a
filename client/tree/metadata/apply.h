#ifndef CLIENT_TREE_METADATA_APPLY_H
#define CLIENT_TREE_METADATA_APPLY_H

/*
 * apply - gives an open entry the metadata (metadata.h) that a row has for it.
 *
 * Invariants:
 *
 *     A1  At no moment, and after no failure, does anybody have a right that both the former and the
 *         wanted metadata deny her. What we cannot set is narrowed.
 *     A2  The entry gets exactly the wanted ACLs, so it keeps none that it has inherited.
 */

#include "client/tree/metadata/metadata.h"

/* What could not be set. */
enum metadata_shortfall {
    SHORTFALL_NEEDS_ROOT = 1, /* somebody loses access, and root could prevent that */
    SHORTFALL_DISK = 2,       /* the disk has no owners, no modes or no ACLs */
    SHORTFALL_XATTR = 4,
    SHORTFALL_OWNER = 8, /* the entry has another owner, although the disk has owners */
};

/* Return true if metadata_apply() would change the entry. */
bool metadata_differs(const struct metadata *found, const struct metadata *wanted);

/*
 * Set owner, group, ACLs, attributes and mode, and add to `*shortfalls`. The descriptor may be one with
 * O_PATH. `is_new`: we have just created the entry. Returns 0, or the errno of a failing disk.
 */
int metadata_apply(const struct metadata *wanted, int fd, bool is_new, unsigned *shortfalls);

/* Return true for a disk such as exFAT, where the options of the mount decide owners and modes. */
bool metadata_is_fixed(int fd);

#endif
