#ifndef BASE_NAMES_HOST_H
#define BASE_NAMES_HOST_H

/*
 * host - a name, an IPv4 address or an IPv6 address, as text.
 *
 * An IPv6 address needs brackets in front of a port, and the system's functions want it without.
 * The functions here accept both forms, and none of them looks a name up.
 */

#include "base/view.h"

/* As the host of a listener: all IPv4 addresses, and all IPv6 addresses if the system has IPv6. */
#define HOST_ANY "*"

/* Return the host without brackets, on the heap. */
char *host_bare(struct view host);

/* Return the host of "HOST", "HOST:PORT" or "HOST/PATH", without brackets. */
struct view host_without_port(const char *address);
/* Return "HOST:PORT" on the heap, with an IPv6 address in brackets. */
char *host_with_port(struct view host, unsigned port);

/* Return the host at which this machine reaches its own listener: HOST_ANY becomes 127.0.0.1. */
const char *host_to_reach(const char *host);

bool host_is_any(const char *host); /* HOST_ANY, 0.0.0.0 or :: */
bool host_is_ipv6(struct view host);
bool host_is_loopback_address(const char *host); /* 127.0.0.0/8 or ::1 */
bool host_is_loopback(const char *host);         /* such an address, or "localhost" */

/* An IPv6 socket calls an IPv4 peer "::ffff:192.0.2.1". Return the address without that prefix. */
const char *host_unmapped(const char *address);

#endif
