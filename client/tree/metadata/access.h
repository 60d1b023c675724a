#ifndef CLIENT_TREE_METADATA_ACCESS_H
#define CLIENT_TREE_METADATA_ACCESS_H

/*
 * access - gives an entry its mode for `get` and `recover --to`. They set no stored owner and no stored
 * ACL, and still must give nobody more than the row does. The row's mode is narrowed already (M1 in
 * metadata.h), so the dangers that remain lie in the target:
 *
 *     the entry                                     so
 *     has another group than the row names          group and others get only what both had
 *     had a group that the row calls unknown        likewise
 *     has inherited an ACL that may give more       we remove that ACL
 *     had an ACL before                             it stays, and its mask opens nothing new
 *     replaces a file with an ACL                   the mask does not become the group's rights
 *     is a directory that we open to all writers    it gets the sticky bit, which 1.1 did not store
 *     is private, and another user has its name     she gets it only if she has a right to that name
 *
 * The last rule is for a shared directory. Without it:
 *
 *     1. Eve renames Bob's private file or directory, and makes her own with that name.
 *     2. Root fetches the "lost" file, and keeps the owner of what it replaces.
 *     3. Eve reads it.
 */

#include "client/tree/local.h"

/* Besides a number, a row's owner or group may be: */
#define ACCESS_UNSTATED UINT32_MAX      /* the folder's usual one, or unknown */
#define ACCESS_NOBODY (UINT32_MAX - 1)  /* none of those whom we may find in the target */
#define ACCESS_ANYBODY (UINT32_MAX - 2) /* whoever has the target, because we have made that */

/* What the metadata lines of a row tell about its mode. */
struct stored_access {
    uint32_t owner, group;
    bool has_acl, has_unusual_owner;
};

struct stored_access access_parse(const char *attributes); /* which may be NULL */
/* The same for an entry of a directory. If only that has an unusual owner, the entry is not hers. */
struct stored_access access_parse_below(const char *attributes,
    const struct stored_access *directory);

/* Give a mode to an entry that we have made. The descriptor may be one with O_PATH. False: see errno. */
bool access_set_new(int fd, mode_t, const struct stored_access *);
/* The same for an entry that was there before. It keeps its special bits, and a link stays as it is. */
bool access_set_existing(struct tree_file, mode_t, const struct stored_access *);
/*
 * Give a new file its mode, and the owner and the group of the entry that it will replace in
 * `directory`; see local_find_owner(). False: see errno.
 */
bool access_set_replacement(int fd, int directory, struct tree_file replaced, mode_t,
    const struct stored_access *);
/* Like local_create_directory(), by these rules. */
int access_make_directory(int parent, const char *name, const char *path, mode_t,
    const struct stored_access *, bool *is_new);

/*
 * Return true if others could not enter the stored directory, but may enter the existing one. What we
 * put there must then be closed to them.
 */
bool access_is_exposed(struct tree_file directory, mode_t, const struct stored_access *,
    bool has_failed_chmod);

/* Remember, and return, the first path that we have kept from the holder of its place; or NULL. */
void access_note_withheld(const char *path);
const char *access_first_withheld(void);

#endif
