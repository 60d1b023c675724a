#ifndef ACTORS_RUNTIME_BINDING_H
#define ACTORS_RUNTIME_BINDING_H

/*
 * binding - binds a ZeroMQ socket to an endpoint of ov.conf.
 *
 * The address of a VPN may come minutes or days after the boot, and the server must not wait for it.
 * So the socket also listens at an address that the machine lacks, and nobody needs to try again.
 * That may just as well be a typing error, so the log, the status and the doctor name the address.
 */

#include <czmq.h>

/* Return false with errno, for example if the port is taken. */
bool binding_open(zsock_t *socket, const char *endpoint);

#endif
