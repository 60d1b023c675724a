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

/*
 * Map the counters of so many operations, and close `fd`. An operation may have several names, with
 * blanks between; the first one is printed. Without this call, the functions below do nothing.
 */
void s3_requests_open(int fd, const char *const *names, size_t count);
/*
 * Any thread may count. `operation` is an index of `names`, or `count` for an unknown operation.
 * Status 0: the client left before the answer.
 */
void s3_requests_count(size_t operation, int status);
void s3_requests_print(struct bytes *); /* for Prometheus */

#endif
