#ifndef BASE_PRIVACY_H
#define BASE_PRIVACY_H

/*
 * privacy - who may reach the copy of a watched folder.
 *
 * A *mark* says that a directory of the primary is private, and names its owner. It covers all paths
 * below, in the present and in the past. Modes play no part. For one *visitor*, the tops of the marks
 * that do not admit her are *closed*: she sees each top, and nothing below it.
 *
 *     visitor    is                                           reaches the marks
 *     NOBODY     a key for S3, or a peer of plain TCP         none
 *     LOCAL      a user whom the kernel has named             with her name or number; root and the
 *                                                             server's user reach all
 *     KEY        a key for HTTP                               with its user's name, in its account
 *     ADMIN      an administrator's key                       in its account
 *     ALL        a key of curve_dir, or server.root_api_key   all
 *
 * The journal keeps the marks (actors/journal/rows/folder_owners.c), and the router enforces them
 * (actors/router/privacy.c). A copy of the list in the workspace serves gateways and commands, and the
 * router at its start. Another one on the primary outlasts the workspace.
 */

#include "base/bytes.h"

#include <sys/types.h>

#define PRIVACY_DIRECTORY "/.knarr/private" /* in the workspace */
#define PRIVACY_FILE PRIVACY_DIRECTORY "/marks"

#define PRIVACY_PRIMARY_NAME ".knarr-private" /* the same list, at the top of the primary */
constexpr size_t PRIVACY_LIST_BYTES_MAX = 16 << 20;

/* With the URI of a closed top. */
#define PRIVACY_REFUSAL "%.300s is the copy of a watched folder, and private to its owner"

enum visitor_kind { VISITOR_NOBODY, VISITOR_LOCAL, VISITOR_KEY, VISITOR_ADMIN, VISITOR_ALL };

struct visitor {
    enum visitor_kind kind;
    uid_t local_user; /* with VISITOR_LOCAL */
};

/* In a list, each of the two texts ends with a NUL. */
struct privacy_mark {
    const char *path;
    const char *owner; /* a name, or a number; "": not known yet */
};

void privacy_append(struct bytes *marks, struct privacy_mark);
bool privacy_next(struct view *marks, struct privacy_mark *); /* false at the end */
/* Return the top of a mark at or above the path; or NULL. */
const char *privacy_top_of(struct view marks, struct view path);
/* Return the owner of the mark at this very path; or NULL. */
const char *privacy_owner_at(struct view marks, const char *path);
/* Return the marks that a rename takes along, with their new paths. The caller frees them. */
struct bytes privacy_moved(struct view marks, const char *from, const char *to);

bool privacy_reaches_all(struct visitor);
/*
 * Return the marks that are closed to the visitor; the caller frees them. `account` and `user` are those
 * of a key. This may ask the system for a local user's name.
 */
struct bytes privacy_closed(struct view marks, struct visitor, const char *account,
    const char *user);

/* Return the name of a local user, or else her number. The caller frees it. */
char *privacy_owner_name(uid_t);
bool privacy_is_owner_name(struct view);

/* Read the list in the workspace. False: it is missing or unreadable, so any path may be private. */
bool privacy_read(const char *workspace, struct bytes *marks);
bool privacy_read_primary(const char *directory, struct bytes *marks); /* false: see errno */

#endif
