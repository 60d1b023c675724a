#ifndef CLI_COMMANDS_RECOVER_RUN_H
#define CLI_COMMANDS_RECOVER_RUN_H

/*
 * run - reads the backups without a server, for `recover`, `drill` and `promote`. It runs the
 * server's recovery code (actors/recovery/) in the command itself. A drill reads the backups like a
 * recovery, but writes no files.
 */

#include "actors/server/serve.h"
#include "cli/line/call.h"

/*
 * Recover or drill as the server's user, and print the progress and the result. If the run reaches its
 * end, even with missing files, `conclude` has the last word; it may be NULL. If a disk has hung, the
 * process then exits.
 */
enum exit_code recover_or_drill(struct conf *, struct recovery_options *,
    void (*conclude)(void *context), void *context);

#endif
