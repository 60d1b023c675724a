#ifndef ACTORS_RUNTIME_CONNECTION_LIMIT_H
#define ACTORS_RUNTIME_CONNECTION_LIMIT_H

/*
 * connection_limit - limits the number of connections to the socket for clients or for workers, and
 * how long a peer may stay before the socket's owner accepts, or *welcomes*, it.
 *
 * libzmq does not count connections and keeps a silent connection forever. On an ipc endpoint,
 * libzmq aborts the program when accept(2) finds no free descriptor. So a separate thread reads the
 * socket's monitor, and shuts down each connection that exceeds the limit or is not welcomed in
 * time. The peer's library retries, and succeeds when other peers have left.
 */

#include <stdbool.h>
#include <stddef.h>

struct connection_limit;

/*
 * Begin to watch a socket. Call before binding. The ZeroMQ socket must belong to the caller's
 * thread.
 */
struct connection_limit *connection_limit_open(void *socket, size_t connections_max);

/* Accept the connection with this descriptor: the peer may stay. */
void connection_limit_welcome(struct connection_limit *, int descriptor);
/*
 * Give the connections that are not welcomed yet only two more seconds. This is how we drop a peer
 * without a handshake, because libzmq does not tell us its descriptor.
 */
void connection_limit_hurry(struct connection_limit *);
/* Change the limit. Existing connections stay. */
void connection_limit_allow(struct connection_limit *, size_t connections_max);

/*
 * Restrict a bound ipc endpoint to its owner, unless the umask is 007: a service with that umask
 * wants group access. Other endpoints are unchanged. False with errno if the mode cannot be set.
 */
bool connection_limit_restrict(const char *endpoint);

/* Stop watching. Call before closing the socket. Peers get a moment to read the last answers. */
void connection_limit_close(struct connection_limit **);

#endif
