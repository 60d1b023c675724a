#ifndef CLI_KNARR_COMMANDS_CHECK_H
#define CLI_KNARR_COMMANDS_CHECK_H

/*
 * check - `sync status --check` for monitors: one line on stdout, and an exit status.
 *
 *     0   every backup is well
 *     1   a backup is down or stalled, or lacks a change that is older than --max-lag
 *     2   the server does not answer
 */

#include "cli/knarr/call.h"

enum exit_code check_backups(struct call *);

#endif
