#ifndef CLI_KNARR_COMMANDS_RESTORE_AT_H
#define CLI_KNARR_COMMANDS_RESTORE_AT_H

#include "cli/knarr/call.h"

/* True if the arguments of `restore` have the option --at. */
bool restore_has_time(const struct call *);
/* restore NAME [URI] --at TIME [--overwrite] [--dry-run]. Needs a running server. */
enum exit_code restore_at(struct call *);

#endif
