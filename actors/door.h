#ifndef ACTORS_DOOR_H
#define ACTORS_DOOR_H

/*
 * door - how many may be connected to a socket at once, and for how long unknown.
 *
 * libzmq counts no connections, keeps one that never says a word for ever, and
 * on an ipc endpoint aborts the program when accept(2) finds no descriptor
 * free.  So a thread of its own follows what the socket's monitor tells and
 * shuts down each connection that is one too many, or was not made welcome in
 * time.  The peer's library tries again, and gets in when others have gone.
 */

#include <stdbool.h>
#include <stddef.h>

struct door;

/* For a ZeroMQ socket of the caller's thread, before it is bound. */
struct door *door_open(void *socket, size_t connections_max);

/* Who is at the other end of this descriptor of the socket's may stay. */
void door_welcome(struct door *, int descriptor);
/* From now on; those that are there stay. */
void door_allow(struct door *, size_t connections_max);

/*
 * Leave a bound ipc endpoint to its owner alone, unless the umask is 007: a service with that umask means its group.
 * Other endpoints stay as they are.  False with errno if the mode cannot be set.
 */
bool door_guard(const char *endpoint);

/* Before the socket is closed; those who are connected have a moment to read the last answers. */
void door_close(struct door **);

#endif
