#ifndef CLIENT_MIRROR_TREE_COPY_H
#define CLIENT_MIRROR_TREE_COPY_H

/*
 * tree_copy - uploads or downloads the entries in which two trees differ, as a plan (copy_plan.h)
 * lists them. `put -r`, `get -r` and the watcher of a folder use it.
 *
 *     plan (copy_plan.h) ──▶ directories and files ──▶ modes and times of directories
 *
 * Directories, links, modes and files of up to 1 MiB travel in batches (client/batch.h), so that they
 * share their waits for a disk.  Larger files travel side by side (client/tree/tasks.h).  An entry
 * goes again alone if it has failed in a batch for a reason that may pass, such as a restart.
 *
 * Files that only the target has stay there.  After a failed file, the next file follows, unless
 * the server is gone.  The plan gets the errors and the number of copied files.
 */

#include "client/mirror/copy_plan.h"

void tree_send(struct copy_plan *, const struct knarr_write_options *);
void tree_fetch(struct copy_plan *, const struct knarr_read_options *);

/*
 * After tree_send(), wait for the backups of the files that the server already had, so that all
 * files get the same guarantee.
 */
void tree_await_backups(struct copy_plan *, const struct knarr_write_options *);

#endif
