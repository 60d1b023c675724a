#ifndef CLI_MIRROR_TREE_COPY_H
#define CLI_MIRROR_TREE_COPY_H

/*
 * folder - sends and fetches directories: import, put -r and get -r.
 *
 *     plan (cli/mirror/copy_plan.h) ──▶ directories and files ──▶ modes and times of directories
 *
 * Small files travel in batches, large files travel alone.  If a file fails in a batch for a reason
 * that may pass, such as a restart of the server, the file travels again, alone.
 *
 * Files that only the target has stay there.  After a failed file, the next file follows, unless
 * the server is gone.  Only files and directories are sent.  A link or a device is reported and
 * counts as a failure, because the copy is incomplete.  The last line of the output has the counts.
 */

#include "cli/line/call.h"

/* --exclude and --dry-run, for inclusion in a command's table. */
extern const struct poptOption folder_options[];
bool folder_has_options(void); /* the user gave one of these options */

enum exit_code folder_put(struct knarr *, const char *directory, const char *uri,
    const struct knarr_write_options *);
/* For a watcher.  folder_send() executes a plan, without progress and counts. */
struct copy_plan;
void folder_send(struct copy_plan *, const struct knarr_write_options *);

enum exit_code folder_get(struct knarr *, const char *uri, const char *directory,
    const struct knarr_read_options *);

#endif
