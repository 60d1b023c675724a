#ifndef CLI_COMMANDS_RECOVER_RUN_H
#define CLI_COMMANDS_RECOVER_RUN_H

/* run - reads the backups of a configuration without a server, for `recover` and `drill`. */

#include "actors/server/serve.h"
#include "cli/line/call.h"

/* Recover or drill as the server's user, and print the progress and the result. */
enum exit_code recover_or_drill(struct conf *, struct recovery_options *);

#endif
