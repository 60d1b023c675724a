#ifndef ACTORS_RUNTIME_SENDER_H
#define ACTORS_RUNTIME_SENDER_H

/*
 * sender - tells an operator's command from a program that the server has started.
 *
 * An attacker may control a gateway.  So a gateway must not destroy the data that can undo an
 * attack. The CURVE key identifies a peer, or the process id from the kernel. Plain TCP has
 * neither.
 */

#include "transport/message.h"

bool sender_may_be_gateway(const struct envelope *);

/* True for root and the server's user. Over TCP, the server's own key stands for these users. */
bool sender_is_owner(const struct envelope *);

/* Return an IP address, or "localhost:UID:GID:PID" at a Unix socket. */
const char *sender_address(const struct envelope *);

#endif
