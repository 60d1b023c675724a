/* restore - the commands that bring lost files back, or verify that a restore would work. */
#ifndef CLI_KNARR_COMMANDS_RESTORE_H
#define CLI_KNARR_COMMANDS_RESTORE_H

#include "cli/knarr/call.h"

enum exit_code run_restore(struct call *);
enum exit_code run_drill(struct call *);

#endif
