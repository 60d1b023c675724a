#ifndef ACTORS_CURVE_H
#define ACTORS_CURVE_H

/*
 * curve - encrypted connections (ZeroMQ's CURVE), for those whose keys we know.
 *
 * A directory holds certificates as `knarr keygen` and czmq write them:
 *
 *     server, server_secret    ours
 *     laptop, ...              a client's: whoever has its secret may connect
 *
 * It is looked at when somebody connects, so clients come and go without a restart.
 * A key that is there twice, as in a copy "laptop~", is logged and does no harm.
 * Without a guard, libzmq would let anybody in who has any key.
 */

#include "base/outcome.h"

#include <czmq.h>

/* The server's own; NULL and why not. */
zcert_t *curve_load(const char *directory, struct report *);

/*
 * Before the socket is bound; end the guard (zactor_destroy) after the socket.  Whoever it does not let in
 * is told so, or, if it is silent, nothing.
 */
enum outcome curve_guard(zsock_t *socket, const char *directory, bool is_silent, zactor_t **guard,
    struct report *);

#endif
