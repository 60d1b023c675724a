#ifndef BASE_SYSTEM_LISTENER_H
#define BASE_SYSTEM_LISTENER_H

/*
 * listener - opens and examines the TCP sockets at which the server listens.
 *
 * The server itself opens the socket of each gateway, the child process that serves HTTP or the S3
 * API, and the child inherits it. So while a gateway restarts, new clients wait and are not
 * refused.
 */

#include "base/outcome.h"

enum { LISTENER_URL_BYTES = 128 };

/*
 * Listen at a port; 0 means any free port. The host is an address, HOST_ANY (base/names/host.h), or
 * a name, of which the first usable address counts. Returns the socket, or -1 with a report.
 */
int listener_open(const char *host, unsigned port, struct report *);

/* Follows a host that the machine lacks, in a message. */
#define LISTENER_IS_MISSING " is not an address of this machine at the moment"

/*
 * Return true if this machine lacks the host's addresses: a VPN is down, or the host is mistyped.
 */
bool listener_lacks_host(const char *host);

/* Return the host of "tcp://HOST:PORT" on the heap, if this machine lacks it; else NULL. */
char *listener_missing_host(const char *endpoint);

/*
 * Listen at an address that this machine lacks. The kernel accepts connections as soon as the
 * address is there (IP_FREEBIND). Returns the socket, or -1 with errno.
 */
int listener_open_early(const char *host, unsigned port);

/*
 * Return a second descriptor for the socket on which libzmq listens at this endpoint, so that the
 * socket stays open without libzmq. -1: this process has no such socket.
 */
int listener_share(const char *endpoint);

/* Connect to a listener at this host; returns the socket, or -1. */
int listener_dial(const char *host, unsigned port);

/* The real address, for example "http://127.0.0.1:1933". */
void listener_url(int listener, const char *scheme, char url[LISTENER_URL_BYTES]);

/* The usual port; or a free port above, if another server on this machine has the usual port. */
unsigned listener_free_port(unsigned usual);

#endif
