#ifndef ACTORS_RUNTIME_CURVE_H
#define ACTORS_RUNTIME_CURVE_H

/*
 * curve - encrypts the server's connections to clients, workers and other nodes (ZeroMQ's CURVE),
 * and admits only peers with known keys.
 *
 * A directory holds certificates in the format of `knarr access keygen` and czmq:
 *
 *     server, server_secret    the server's key pair
 *     laptop, ...              a client's public key: the holder of the secret key may connect
 *
 * The directory is checked at each new connection, so adding or removing a client needs no restart.
 * A duplicate key, as in a copy "laptop~", is logged and harmless. Without an authenticator, libzmq
 * would accept any key.
 */

#include "base/outcome.h"
#include "conf/gateway/excerpt.h"

#include <czmq.h>

/* The longest path of `invitations` in curve_bind_node(): the rest of a ZAP domain. */
enum { INVITATIONS_BYTES_MAX = 214 };

/* Load the server's certificate. On failure, returns NULL and a report. */
zcert_t *curve_load(const char *directory, struct report *);

/*
 * Encrypt the socket's connections, and admit only the keys in the directory. Call before binding
 * the socket. Destroy `*zap` (zactor_destroy) after the socket. A peer that knows the server's public
 * key learns that its own is refused; a worker only if the directory could be read completely.
 */
enum outcome curve_authenticate(zsock_t *socket, const char *directory, bool is_for_workers,
    zactor_t **zap, struct report *);

/*
 * libzmq checks a key only in the handshake. So, for the connections that are already open, mark
 * each client's key that is no longer in the directory as revoked.
 */
void curve_review_clients(const char *directory);
bool curve_is_revoked(const char *user_id);

/*
 * Return a key pair for the gateways, so that they need not hold the server's secret key.  The
 * authenticator of the clients' socket makes the pair, and admits it until the process ends.
 */
const struct client_key *curve_gateway_key(void);

/*
 * Bind the socket at this node's port plus `offset`, for peers with the key of the cluster. Earlier
 * endpoints keep their own keys. `*zap` is NULL, or from curve_authenticate(). The keys in the
 * directory `invitations` may connect, too, unless that is NULL.
 */
enum outcome curve_bind_node(zsock_t *socket, const struct conf_cluster *, unsigned offset,
    const char *invitations, zactor_t **zap, struct report *);
/* Return the User-Id of these peers. The text is secret: without keys, a peer can claim any id. */
const char *curve_node_id(void);
/*
 * Return the public key of a peer with such an invitation; NULL for another User-Id, and for NULL.
 */
const char *curve_invited_key(const char *user_id);

#endif
