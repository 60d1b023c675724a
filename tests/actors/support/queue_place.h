#ifndef TESTS_ACTORS_SUPPORT_QUEUE_PLACE_H
#define TESTS_ACTORS_SUPPORT_QUEUE_PLACE_H

/*
 * queue_place - a queue with one backup and the usual settings, on a stopped clock.
 */

#include "actors/backup/queue.h"

enum { BREAKER_MAX_MS = 30000, QUARANTINE_MS = 600000 };

extern struct queues *queues;
extern struct order queue_order; /* the last order */

void begin_queues(uint64_t window_items);
void follow_queues(uint64_t window_items); /* a new queue loads the saved state */
void end_queues(void);

void enqueue(uint64_t seq, enum change_kind, const char *path, struct wait *);
void enqueue_file(uint64_t seq, const char *path, uint64_t size);
void await_order(void); /* wait for the next order without a time limit */

#endif
