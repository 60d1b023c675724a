#ifndef CLIENT_TREE_RESTORING_H
#define CLIENT_TREE_RESTORING_H

/*
 * restoring - tells a folder's watcher that a restore is writing many files, so that it can collect
 * them for a few seconds, and then send them in full batches.
 *
 * The sign is a lock on one byte of the folder's top, which ends with the process. It is only a hint:
 * anybody who can read the top can give it, and the watcher's wait is bounded.
 */

/* Give the sign until the result is closed. -1: the file system has no such locks. */
int restoring_announce(int top_fd);
bool restoring_is_announced(int top_fd);

#endif
