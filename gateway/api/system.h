#ifndef GATEWAY_API_SYSTEM_H
#define GATEWAY_API_SYSTEM_H

#include <jansson.h>
#include <stdint.h>

/*
 * Return the two queues that OpenViking's clients print after a wait.  This server has no such
 * queues.
 */
json_t *system_queues(json_int_t processed);

/*
 * Return the name of a change for /api/v1/tasks.  Without an index, the task is complete at once.
 */
json_t *system_task_id(uint64_t seq);

#endif
