#ifndef GATEWAY_METRICS_PROCESS_H
#define GATEWAY_METRICS_PROCESS_H

#include "base/bytes.h"

/* Print the usual metrics of a process, for the gateway. */
void process_print(struct bytes *);

#endif
