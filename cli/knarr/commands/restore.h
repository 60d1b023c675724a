#ifndef CLI_KNARR_COMMANDS_RESTORE_H
#define CLI_KNARR_COMMANDS_RESTORE_H

#include "cli/knarr/call.h"

/*
 * Restores files from a backup while the server runs: the files that the primary lacks although no
 * client removed them.  With `takes_newer`, also the files that are newer on the backup.  `uri`
 * NULL: all files.
 */
enum exit_code restore_served(struct call *, const char *backup, const char *uri, bool takes_newer);
/* Prints for each backup the number of files that --missing would restore.  Needs a connection. */
void restore_tell_missing(struct call *);

#endif
