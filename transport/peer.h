#ifndef TRANSPORT_PEER_H
#define TRANSPORT_PEER_H

/*
 * peer - sets up ZeroMQ sockets so that we can tell who has sent each message from outside the
 * process. A message without a known sender is dropped.
 *
 * libzmq still speaks ZMTP 1.0 and 2.0. Those versions have no handshake, so their messages come
 * without an address, a user or a process id, and a client with few rights, such as the process
 * that serves HTTP, could use them to hide what it is.
 */

#include <stdbool.h>
#include <zmq.h>

/* The ZAP domain of a socket without keys. An authenticator must admit everybody there. */
#define KEYLESS_DOMAIN "keyless"

/*
 * Disconnect each peer that greets with an old version. Call this before you give the socket keys,
 * bind it or connect it.
 */
void peer_require_handshake(void *socket);

/*
 * Let the socket use IPv6 if the endpoint has an IPv6 address, or "*". Call this before you bind or
 * connect. At "*", libzmq takes both families, and only IPv4 on a kernel without IPv6.
 */
void peer_choose_family(void *socket, const char *endpoint);

/*
 * Return true if a received frame has a Peer-Address, or if the socket's last endpoint is inproc.
 */
bool peer_is_known(void *socket, const zmq_msg_t *frame);

/* Let a whole piece of a file pass an ipc:// socket with one call on each side. */
void peer_size_buffer(void *socket, const char *endpoint);

#endif
