#ifndef GATEWAY_USERS_LINK_H
#define GATEWAY_USERS_LINK_H

/*
 * link - makes and verifies share links. With such a link, GET /share?..., anybody can download one
 * file in the name of the user who has made it.
 *
 * A *ticket*, GET /ticket?..., is such a link for the page's own downloads, because a browser sends
 * no key with them. It lasts for a minute, and names a time and a file or a whole directory. Neither
 * kind of link passes for the other.
 *
 * The signature is an HMAC under server.root_api_key, of the other parameters and of the maker's
 * entry in the list of keys. A request takes the maker's credential (credential.h). So a link ends
 * with the maker's key, also in the middle of a download, and a later key of the same name does not
 * bring the link back.
 */

#include "gateway/request/request.h"

/*
 * Take the maker's credential, and verify the link.  After true, the parameters `account` and
 * `user` are the identity.
 */
bool link_is_valid(struct request *);

/* The handler that makes a link. */
void fs_share(struct request *);
/* Answer with the URL of a ticket. `at` is a time that does not move, or "now". */
void link_answer_ticket(struct request *, const char *uri, const char *at);

/* If a link has failed in a browser, replace the error by a sentence for people. */
void link_explain_failure(struct request *);

#endif
