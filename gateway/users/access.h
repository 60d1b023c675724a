#ifndef GATEWAY_USERS_ACCESS_H
#define GATEWAY_USERS_ACCESS_H

/*
 * access - keeps a user out of the directories of other users.
 *
 * viking://user/NAME belongs to the user NAME, and is closed even to an administrator.  There are
 * two exceptions: the role root, which every client has without keys; and the routes for
 * administrators, such as backup and restore, which cover the whole account.
 *
 * access_admits() checks the URIs of a request before the handler runs.  A handler has two duties:
 * to check URIs from other sources with access_allows(), and to search below a directory only with
 * access_list() or after access_confine().  A filter of the results is not enough: errors and times
 * would still depend on closed files.  The server refuses to move or remove viking://user itself.
 */

#include "gateway/request/request.h"

/* Return false if the user may access every file of the account. */
bool access_is_limited(const struct request *);

/* Return true if the user may see a URI from the server. */
bool access_shows(const struct request *, const char *canonical);
/* Check a URI from the client, in any spelling.  False: 403 is the answer. */
bool access_allows(struct request *, const char *uri);

/* Check the parameters that are URIs, and the path of WebDAV.  False: 403 is the answer. */
bool access_admits(struct request *);

/* Call knarr_list() without the entries of other users. */
enum knarr_outcome access_list(const struct request *, struct knarr *, const char *uri,
    uint64_t depth, bool with_hidden, knarr_found *, void *context, struct knarr_result *);
/* The same for knarr_glob() and knarr_grep(), until the session is returned. */
void access_confine(const struct request *, struct knarr *);

#endif
