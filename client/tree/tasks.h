#ifndef CLIENT_TREE_TASKS_H
#define CLIENT_TREE_TASKS_H

/*
 * tasks - works on many files at once, although the code for each file is an ordinary sequence of
 * calls that wait. `restore`, `get -r` and `put -r` use it.
 *
 * Each task has a fiber (base/system/fiber.h), and borrows connections to the server. Whenever it
 * has to wait, another task goes on. All of them run in the caller's thread, and so need no locks.
 * They run in batches, and the waits of a batch end in this order:
 *
 *     for the server         a few dozen requests are in flight
 *     tasks_sync()           when no task waits for the server: one sync for all (shared_sync.h)
 *     tasks_await_turn()     when nothing else can go on: one task after the other
 *
 * A task begins only after those for the directories above it. The number of tasks, their bytes
 * and their open files are bounded, and a large file has a batch to itself.
 */

#include "client/knarr.h"

/* `writer` is NULL unless tasks_new() has got one. Both serve the task until it returns. */
typedef void task_run(void *arg, struct knarr *reader, struct knarr *writer);

/* The tasks use these connections, and open more of the same kind. `writer` may be NULL. */
struct tasks *tasks_new(struct knarr *reader, struct knarr *writer);
void tasks_free(struct tasks **); /* after the last tasks_run() */
/* Set how many bytes the tasks may have that use the connections at once. */
void tasks_set_flight(struct tasks *, uint64_t bytes);

/*
 * Add a task for a path, which will read or write about so many bytes. A full batch runs first. Add
 * a directory before its entries. A task may not call these two functions.
 */
void tasks_add(struct tasks *, const char *path, uint64_t bytes, task_run *, void *arg);
void tasks_run(struct tasks *);

/*
 * The following calls are for the running task, and only between two of its requests. With nullptr for
 * the tasks, they sync at once.
 */

/* Make a file or a directory durable. Return 0 or an errno. */
int tasks_sync(struct tasks *, int fd);
/*
 * Let the batch's next sync cover this one, too. A failure sets `*error`, which must outlive the
 * task; with NULL, the task's next tasks_sync() returns it. With `error`, you may call this between tasks.
 */
void tasks_sync_later(struct tasks *, int fd, int *error);
/*
 * Wait until all earlier tasks have ended, for example to print in their order. Outside a task, and
 * with NULL, this returns at once.
 */
void tasks_await_turn(struct tasks *);

#endif
