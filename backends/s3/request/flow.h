#ifndef BACKENDS_S3_REQUEST_FLOW_H
#define BACKENDS_S3_REQUEST_FLOW_H

/*
 * flow - keeps the transfers of the HTTP client (http.c) from clogging a slow line. It tracks what
 * the peer of a connection has acknowledged, and says how much more may be in flight.
 *
 * A send() only hands bytes to the kernel, which holds megabytes of them, and TCP then fills the
 * queue of the slowest router. On a home line, every other request would wait in that queue for
 * many seconds, including the small, urgent ones that renew a lease. So a connection may have
 * only as many bytes in flight as it has delivered in about the last second, plus a few packets:
 *
 *     a fast line    the allowance doubles with each round trip, and soon exceeds TCP's own window
 *     a full line    the allowances of all connections add up to about one second of the line
 *
 * The connections need not know of each other, so this also works across buckets and processes.
 * An upload simply waits for room. A download can only limit the window that TCP advertises.
 */

#include "base/bytes.h"

#include <stdint.h>

enum { FLOW_MIN_BYTES = 4096 }; /* the least allowance */

/* The bytes of about the last second. Older ones fade. */
struct recent_bytes {
    uint64_t bytes, updated_ms;
};

/* Start with zeros. */
struct flow {
    struct bytes sockets; /* the open descriptors, as ints */
    struct recent_bytes sent, received;
    bool is_clamped; /* we limit the receive window */

    /* The current request. */
    int socket; /* -1: unknown */
    uint64_t began_ms;
    size_t acknowledged;   /* bytes of its body */
    size_t unacknowledged; /* bytes in the kernel, including the headers */
};

void flow_fini(struct flow *);

/* libcurl does not name the socket of a running request, so we keep a list of the candidates. */
void flow_add_socket(struct flow *, int fd);
void flow_remove_socket(struct flow *, int fd);
/* A request begins, on the socket with this local port. */
void flow_begin(struct flow *, int local_port);

/*
 * Update the counts, after so many bytes of the body have been handed over. If the system does not
 * tell, all of them count as acknowledged.
 */
void flow_observe(struct flow *, size_t handed_bytes);
/* Return the bytes that may follow, as of the last observation. */
size_t flow_room(const struct flow *);
/* Count bytes of a response, and limit the receive window if the response is slow. */
void flow_receive(struct flow *, size_t bytes);

#endif
