#ifndef CLI_KNARR_COMMANDS_RELOAD_H
#define CLI_KNARR_COMMANDS_RELOAD_H

#include "cli/knarr/call.h"

enum exit_code run_reload(struct call *);

#endif
