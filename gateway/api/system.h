#ifndef GATEWAY_API_SYSTEM_H
#define GATEWAY_API_SYSTEM_H

#include <jansson.h>
#include <stdint.h>

/*
 * system - parts of answers that OpenViking's clients expect, about background work that knarr does
 * not have. The handlers for writes and waits add them.
 */

/*
 * Return the two queues that OpenViking's clients print after a wait.  This server has no such
 * queues.
 */
json_t *system_queues(json_int_t processed);

/*
 * Return the name of a change for /api/v1/tasks.  We build no search index, so the task is complete
 * at once.
 */
json_t *system_task_id(uint64_t seq);

#endif
