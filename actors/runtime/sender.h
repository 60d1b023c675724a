#ifndef ACTORS_RUNTIME_SENDER_H
#define ACTORS_RUNTIME_SENDER_H

/*
 * sender - tells an operator's command from a program that the server has started.
 *
 * An attacker may control a gateway.  So a gateway must not destroy the data that can undo an attack.
 * The proof is the peer's CURVE key, or the process id from the kernel.  Plain TCP has no proof.
 */

#include "transport/message.h"

bool sender_may_be_gateway(const struct envelope *);

#endif
