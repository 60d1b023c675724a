#ifndef GATEWAY_METRICS_TRAFFIC_H
#define GATEWAY_METRICS_TRAFFIC_H

/*
 * traffic - counts the HTTP requests of every route, by status and duration, for /metrics.
 *
 * Any thread may count.  Requests without a route count, too, and so do requests of clients that
 * left before the answer.
 */

#include "base/bytes.h"
#include "gateway/request/route.h"

enum { STATUS_FIRST = 100, STATUS_COUNT = 500, CLIENT_LEFT = 499 };

/* Call once, before the first request.  Only the routes of this table can be counted. */
void traffic_start(const struct route *table, size_t count);

/* Count the start of a request.  Call after the headers have arrived.  The route may be NULL. */
void traffic_begin(const struct route *);
/* Count the end of a request.  Status 0: the client left before the answer. */
void traffic_end(const struct route *, int status, uint64_t took_ns);

/* Print the counts as metrics for Prometheus. */
void traffic_print(struct bytes *);

#endif
