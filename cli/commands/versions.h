#ifndef CLI_COMMANDS_VERSIONS_H
#define CLI_COMMANDS_VERSIONS_H

/* versions - the commands that help you find a time for --at: `versions` and `ls --deleted`. */

#include "cli/line/call.h"

/* Print `ls --deleted` for a directory. */
enum exit_code versions_list_deleted(struct call *, const char *uri);

#endif
