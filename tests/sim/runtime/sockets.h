#ifndef TESTS_SIM_RUNTIME_SOCKETS_H
#define TESTS_SIM_RUNTIME_SOCKETS_H

/*
 * sockets - the sockets of libzmq and libczmq in a simulated network. Only the functions for
 * connections to workers exist.
 *
 *     proxy ─── DEALER ──inproc──▶ ROUTER  hub  ROUTER ◀══far══ DEALER ── worker
 */

#include "tests/sim/runtime/threads.h"

#include <czmq.h>

struct pollfd;

/* Convert the arguments of poll() to a sim_wait. */
void sim_wait_fill(struct sim_wait *, struct pollfd *, int count, int timeout_ms);

void sim_socket_pair(zsock_t **one, zsock_t **other);
uint64_t sim_socket_due_ns(const struct sim_socket *); /* when a packet can be received */

/* Close every socket of the machine. `notifies_peer`: the server is notified. */
void sim_network_end(unsigned machine, bool notifies_peer);

#endif
