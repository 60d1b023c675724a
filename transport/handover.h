#ifndef TRANSPORT_HANDOVER_H
#define TRANSPORT_HANDOVER_H

/*
 * handover - a client on the same machine passes an open file to the server.
 *
 *     client ──token, descriptor──▶ ENDPOINT.files      a datagram socket
 *            ──WRITE(token), DATA─▶ ENDPOINT
 *
 * On XFS and btrfs, the primary's file can then share the blocks of the client's file. ZeroMQ
 * cannot pass a descriptor, and the server may lack the right to open the file by its name.
 *
 * The file is only a hint. The client sends every byte as usual, and the primary writes each block
 * that differs. So a failed handover costs only space.
 */

#include <stdint.h>

/* So many files may be on their way before their WRITEs. By default, the socket queues only ten. */
enum { HANDOVERS_AT_ONCE = 8 };

/*
 * Send the descriptor to the server at the endpoint. Never waits. Returns the token; 0: not sent.
 */
uint64_t handover_send(const char *endpoint, int fd);

struct handover;

/* Listen beside a bound endpoint, with the same permissions. NULL: not possible there. */
struct handover *handover_open(const char *endpoint);
void handover_close(struct handover **);
/* Return the descriptor of a token, which the caller closes; or -1. Never waits. */
int handover_take(struct handover *, uint64_t token);
/* Close the files that no WRITE has taken for some seconds. */
void handover_expire(struct handover *);

#endif
