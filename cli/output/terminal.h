#ifndef CLI_OUTPUT_TERMINAL_H
#define CLI_OUTPUT_TERMINAL_H

/*
 * terminal - prints what the mirror library reports, and gives it the user's options.
 */

#include "cli/output/progress.h"
#include "client/mirror/frontend.h"

/* The library counts its work in `line`, which you begin and end. NULL: show no progress. */
struct frontend terminal_frontend(struct progress *line);

#endif
