#ifndef GATEWAY_METRICS_METRICS_H
#define GATEWAY_METRICS_METRICS_H

/*
 * metrics - the handler of /metrics, for Prometheus.
 */

#include "gateway/request/request.h"

void metrics(struct request *);

#endif
