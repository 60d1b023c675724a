#ifndef GATEWAY_API_SYSTEM_H
#define GATEWAY_API_SYSTEM_H

#include <jansson.h>

/* The two queues that OpenViking's clients print after a wait.  This server has no such queues. */
json_t *system_queues(json_int_t processed);

#endif
