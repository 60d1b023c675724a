#ifndef TESTS_SIM_RUNTIME_NETWORK_H
#define TESTS_SIM_RUNTIME_NETWORK_H

/*
 * network - packets in transit between sockets.
 *
 * The packets of a connection arrive in order, or are lost with the connection. After a loss, the
 * connecting side reconnects, and the other end sees a new peer. Packets between a worker's machine
 * and the server's machine have a delay. A partition blocks every packet.
 */

#include "tests/sim/runtime/threads.h"

#include <zmq.h>

enum { FRAMES_MAX = 5, ENDPOINT_BYTES = 128 };

struct packet {
    struct packet *prev, *next;
    zmq_msg_t frames[FRAMES_MAX];
    int count, read;
    uint64_t due_ns;
    uint32_t peer; /* the sender's id at a ROUTER */
};

/* A connection from the connecting socket (end 0) to the bound socket (end 1). */
struct wire {
    struct wire *prev, *next;
    struct sim_socket *end[2]; /* NULL: gone, or not yet bound */
    struct packet *to[2];
    uint64_t last_ns[2]; /* when the last packet arrives */
    uint32_t peer;       /* the id of end 0 at a ROUTER; changes after each loss */
    unsigned machine;    /* the worker's machine; 0: within a machine */
    uint64_t ends_ns;    /* when end 1 learns that the peer is gone */
    char endpoint[ENDPOINT_BYTES];
};

void packet_free(struct packet *);

/* Create a connection.  `to` is NULL if no socket is bound yet.  Packets wait until then. */
struct wire *wire_new(struct sim_socket *from, unsigned machine, struct sim_socket *to,
    const char *endpoint);
void wire_post(struct wire *, int end, struct packet *take);
struct wire *wire_of(const struct sim_socket *); /* the first, or NULL */
struct wire *wire_of_peer(const struct sim_socket *router, uint32_t peer);

/* These functions apply to all wires of a socket. */
void wires_meet(struct sim_socket *, const char *endpoint); /* the socket is now bound */
void wires_leave(const struct sim_socket *,
    bool notifies_peer); /* notifies_peer: notify the other end */
uint64_t wires_due_ns(const struct sim_socket *);
struct packet *wires_take(const struct sim_socket *); /* an arrived packet; or NULL */

/* Traffic from and to the machine of this worker. */
void sim_network_delay(unsigned machine, uint64_t ns);
void sim_network_partition(unsigned machine, uint64_t until_ns);
void sim_network_cut(unsigned machine); /* cuts every current connection */

#endif
