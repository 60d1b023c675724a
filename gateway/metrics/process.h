#ifndef GATEWAY_METRICS_PROCESS_H
#define GATEWAY_METRICS_PROCESS_H

#include "base/bytes.h"

/* process - the usual metrics of a process, such as its memory, for the gateway itself. */

/* Append them in the text format of Prometheus. */
void process_print(struct bytes *);

#endif
