#ifndef ACTORS_RUNTIME_DOOR_H
#define ACTORS_RUNTIME_DOOR_H

/*
 * door - limit the number of connections to a socket, and the time until a peer is accepted.
 *
 * libzmq does not count connections and keeps a silent connection forever. On an ipc endpoint,
 * libzmq aborts the program when accept(2) finds no free descriptor. So a separate thread reads the
 * socket's monitor, and shuts down each connection that exceeds the limit or is not welcomed in
 * time. The peer's library retries, and succeeds when other peers have left.
 */

#include <stdbool.h>
#include <stddef.h>

struct door;

/* Call before binding. The ZeroMQ socket must belong to the caller's thread. */
struct door *door_open(void *socket, size_t connections_max);

/* Accept the connection with this descriptor: the peer may stay. */
void door_welcome(struct door *, int descriptor);
/* Change the limit. Existing connections stay. */
void door_allow(struct door *, size_t connections_max);

/*
 * Restrict a bound ipc endpoint to its owner, unless the umask is 007: a service with that umask
 * wants group access. Other endpoints are unchanged. False with errno if the mode cannot be set.
 */
bool door_guard(const char *endpoint);

/* Call before closing the socket. Peers get a moment to read the last answers. */
void door_close(struct door **);

#endif
