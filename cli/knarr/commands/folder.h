#ifndef CLI_KNARR_COMMANDS_FOLDER_H
#define CLI_KNARR_COMMANDS_FOLDER_H

/*
 * folder - sends and fetches directories.
 *
 * Small files travel in batches, large files travel alone.  If a file fails in a batch for a reason
 * that may pass, such as a restart of the server, the file travels again, alone.
 *
 * Files that only the target has stay there.  After a failed file, the next file follows, unless
 * the server is gone.  Only files and directories are sent.  A link or a device is reported and
 * counts as a failure, because the copy is incomplete.
 */

#include "cli/knarr/call.h"

enum exit_code folder_put(struct knarr *, const char *directory, const char *uri,
    const struct knarr_wish *);
enum exit_code folder_get(struct knarr *, const char *uri, const char *directory,
    const struct knarr_need *);

#endif
