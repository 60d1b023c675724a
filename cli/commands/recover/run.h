#ifndef CLI_COMMANDS_RECOVER_RUN_H
#define CLI_COMMANDS_RECOVER_RUN_H

/*
 * run - reads the backups without a server, for `recover`, `drill` and `promote`. It runs the
 * server's recovery code (actors/recovery/) in the command itself. A drill reads the backups like a
 * recovery, but writes no files.
 */

#include "actors/server/serve.h"
#include "cli/line/call.h"

/* Recover or drill as the server's user, and print the progress and the result. */
enum exit_code recover_or_drill(struct conf *, struct recovery_options *);

#endif
