#ifndef CLI_KNARR_COMMANDS_SERVER_H
#define CLI_KNARR_COMMANDS_SERVER_H

#include "cli/knarr/call.h"

/*
 * Executes the server's program with the command's name and arguments; returns only after an error.
 */
enum exit_code become_server(struct call *);

#endif
