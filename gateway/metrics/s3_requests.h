#ifndef GATEWAY_METRICS_S3_REQUESTS_H
#define GATEWAY_METRICS_S3_REQUESTS_H

/*
 * s3_requests - counts the requests of the S3 API, by operation and status.
 *
 * One process serves S3, and another one answers /metrics. So the counters are in memory that the
 * server hands to each of its gateways, where they also outlive a reload or a gateway's crash. The
 * memory has only numbers, so neither process needs to trust the other.
 */

#include "base/bytes.h"

struct operation;

/* Map the counters, and close `fd`. Without this call, the functions below do nothing. */
void s3_requests_open(int fd);
/* Any thread may count. NULL: an unknown operation. Status 0: the client left before the answer. */
void s3_requests_count(const struct operation *, int status);
void s3_requests_print(struct bytes *); /* for Prometheus */

#endif
