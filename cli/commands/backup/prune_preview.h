#ifndef CLI_COMMANDS_BACKUP_PRUNE_PREVIEW_H
#define CLI_COMMANDS_BACKUP_PRUNE_PREVIEW_H

/*
 * prune_preview - shows how much space the removal of old versions would free, and what the user
 * would give up. `knarr backup prune` and `knarr-worker` print it for --versions-before.
 *
 * The table has a row for the time that the user has given, and for a few ages down to all
 * versions. The oldest come first, and a row has a command only if it frees more than the one
 * above. So whoever takes the first command gives up the least, and gets further each time.
 */

#include "base/outcome.h"

#include <stdbool.h>
#include <stdint.h>

struct prune_row {
    uint64_t bytes;                 /* that the prune would free */
    char losses[REPORT_TEXT_BYTES]; /* as from prune_describe_losses() */
};

struct prune_preview {
    const char *backup;
    const char *command; /* up to --versions-before, quoted for a shell */
    const char *time;    /* as the user has written it */
    uint64_t before_ns;
    /* Fill in the row for a time. False: the function has printed why it cannot. */
    bool (*measure)(void *context, uint64_t before_ns, struct prune_row *);
    void *context;
};

/* False: the user's own time could not be measured. Any other failure only ends the list. */
bool prune_preview_print(const struct prune_preview *);

#endif
