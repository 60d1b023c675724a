#ifndef GATEWAY_USERS_CREDENTIAL_H
#define GATEWAY_USERS_CREDENTIAL_H

/*
 * credential - makes sure that a request ends when its key is revoked. A credential is the entry in
 * the list of keys (conf/gateway/key_list.h) on which a request depends. The gateway has a copy of
 * that list, which it trusts for a short *lease*, KEY_LIST_LEASE_MS.
 *
 * A request takes its credential from the gateway's copy of the list, however old.  Every later
 * step checks the credential against a copy within its lease: a piece of the body, the handler, a
 * piece of the answer.  So an open request does not outlive its key.  The keys of ov.conf are in no
 * list, and need no such check.
 *
 * In a region, the copy is trusted until the board (conf/gateway/board.h) announces another list.
 */

#include "gateway/request/request.h"

/*
 * Make the request depend on a listed key, and return the key.  NULL: the copy has no such key, or
 * the key has ended.
 */
const struct listed_key *credential_take(struct request *, struct view name);
/* The same for a key that is in no list.  False: the user is revoked. */
bool credential_take_for_user(struct request *, const char *account, const char *user);
/*
 * Ask once for a newer list, before a key is refused.  True: a newer list may know the key.  Then
 * return false from the protocol's `admit`, which is called again.
 */
bool credential_asks_for_list(struct request *);
void credential_drop(struct credential *);

bool credential_list_is_current(const struct gateway *);
/*
 * Return true if the credential is valid within the present lease.  Never blocks.  False: a job
 * must call credential_check().
 */
bool credential_is_current(const struct request *);
/*
 * Check the credential, if necessary against a new copy of the list.  REFUSED: the key is revoked,
 * or has ended.  RETRY: the list cannot be read.
 */
enum outcome credential_check(const struct request *, struct report *);
/* The same.  False: the error is answered. */
bool credential_admits(struct request *);

#endif
