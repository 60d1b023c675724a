#ifndef ACTORS_RUNTIME_SENDER_H
#define ACTORS_RUNTIME_SENDER_H

/*
 * sender - tells whether a message comes from an operator's command, or from a program that the
 * server has started. The router and the hub ask before they obey a dangerous request.
 *
 * An attacker may control a gateway, the process that serves HTTP or S3. So a gateway must not
 * destroy the data that can undo an attack. We know a peer by its CURVE key, or by the process id
 * that the kernel reports. Plain TCP has neither.
 */

#include "base/privacy.h"
#include "transport/message.h"

bool sender_may_be_gateway(const struct envelope *);

/* True for root and the server's user. Over TCP, the server's own key stands for these users. */
bool sender_is_owner(const struct envelope *);

/*
 * Return whom the kernel or a CURVE key shows the peer to be. Unless the server checks keys, a peer can
 * put any User-Id into its handshake. Test: a_peer_cannot_name_itself_in_the_handshake.
 */
struct visitor sender_visitor(const struct envelope *, bool has_keys);

/* Return an IP address, or "localhost:UID:GID:PID" at a Unix socket. */
const char *sender_address(const struct envelope *);

#endif
