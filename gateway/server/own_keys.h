#ifndef GATEWAY_SERVER_OWN_KEYS_H
#define GATEWAY_SERVER_OWN_KEYS_H

/*
 * own_keys - the gateway's keys for a server with encrypted connections.
 *
 * The gateway uses the server's own key pair, like the command line.  So the gateway's user must be
 * able to read the pair.
 */

#include "client/knarr.h"
#include "conf/conf.h"

/*
 * Adds the keys, if configured.  The keys stay until the end of the process.  REFUSED: the keys
 * cannot be read.
 */
enum outcome own_keys_load(const struct conf *, struct knarr_identity *, struct report *);

#endif
