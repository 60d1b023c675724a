#ifndef GATEWAY_USERS_IDENTITY_H
#define GATEWAY_USERS_IDENTITY_H

/*
 * identity - finds the user of a request, and checks the user's role.
 *
 *     server.auth_mode    account and user          role
 *     dev                 headers, or the defaults  root; for this machine only
 *     api_key             from the key              from the key
 *     trusted             headers, required         user; with trust_role_header, from a header
 *
 * A key comes as X-API-Key, as a bearer token, or as the password of basic authentication, for
 * WebDAV clients. In the mode api_key, server.root_api_key administers the server, but cannot read
 * or write single files.
 */

#include "gateway/request/request.h"

/*
 * Set request->identity, or answer with an error.  False: neither yet, because the answer depends
 * on files.  Then call identity_lookup(), which may block, and try again.
 */
bool identity_find(struct request *, enum role min_role);
void identity_lookup(struct request *);

void identity_fini(struct identity *);

#endif
