#ifndef CLIENT_TREE_SHARED_SYNC_H
#define CLIENT_TREE_SHARED_SYNC_H

/*
 * shared_sync - makes many of the user's files and directories durable with one wait for the disk.
 *
 *     the entries                                      are synced
 *     ----------------------------------------------   ------------------------------------------
 *     are few                                          one by one, so that we do not wait for the
 *                                                        unwritten data of other programs
 *     are many                                         with one syncfs() for each file system
 *     are where syncfs() does not reach the disk,      one by one, but many at a time
 *       as on FUSE, or it has failed
 *
 * Each entry gets its own result, so one bad file fails alone.
 */

#include "client/tree/local.h"

struct shared_sync *shared_sync_new(void);
void shared_sync_free(struct shared_sync **); /* after the last shared_sync_run() */

/*
 * Add a file, which must stay open until the sync, or a directory, which need not and may be open
 * with O_PATH. If its sync fails, `*error` gets the errno; otherwise it stays as it is. When
 * hundreds are waiting, these two calls sync them first.
 */
void shared_sync_add(struct shared_sync *, int fd, int *error);
/* Likewise by its path. Add an entry before you take away the right to read it. */
void shared_sync_add_path(struct shared_sync *, struct tree_file, int *error);
void shared_sync_run(struct shared_sync *);

/* Sync a single file or directory at once. Return 0 or an errno. */
int shared_sync_alone(int fd);

#endif
