#ifndef GATEWAY_USERS_PEER_H
#define GATEWAY_USERS_PEER_H

/*
 * peer - finds out which local user has opened an HTTP connection, and whether that user may use a
 * server that has no API keys.
 *
 * Without keys, only users of the server's own socket may use HTTP from this machine: the socket's
 * owner, root, and the group if the socket is open to the group.  A TCP endpoint is open to all
 * local users, unless the endpoint needs CURVE keys.  The kernel knows the owner of a local
 * connection (sock_diag(7)).  A connection with an unknown owner is refused.
 */

#include "conf/conf.h"
#include "gateway/request/request.h"

#include <sys/types.h>

/*
 * Probe sock_diag, before the first connection.  Some sandboxes have no sock_diag at all.  Then
 * every local user is allowed, and the log has a warning.
 */
void peer_start(const struct conf *, int listener);

#define PEER_UNKNOWN_USER ((uid_t) -1)

/* Return the user at the other end of a new connection.  With keys, the kernel is not asked. */
uid_t peer_owner(const struct conf *, int fd);

enum peer { PEER_ALLOWED, PEER_REFUSED, PEER_UNKNOWN };

/*
 * Decide whether the local user may use HTTP.  PEER_UNKNOWN: ask again after peer_lookup(), which
 * looks up the user's groups and may block.
 */
enum peer peer_find(const struct request *);
void peer_lookup(const struct request *);

/* Answer with the error, and with the command that helps. */
void peer_refuse(struct request *);

#endif
