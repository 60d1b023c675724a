#ifndef CLI_KNARR_LIMITS_LIMITS_H
#define CLI_KNARR_LIMITS_LIMITS_H

/*
 * limits - sync pause, sync resume and sync limit.  Each command prints the limits of the backup.
 */

#include "cli/knarr/call.h"

extern const struct poptOption pause_options[], limit_options[];

enum exit_code run_pause(struct call *);
enum exit_code run_resume(struct call *);
enum exit_code run_limit(struct call *);

#endif
