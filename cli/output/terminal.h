#ifndef CLI_OUTPUT_TERMINAL_H
#define CLI_OUTPUT_TERMINAL_H

/*
 * terminal - connects the code that copies files and trees (client/mirror/frontend.h) to the
 * command line. It prints that library's progress, notices and errors, and gives it the user's
 * options.
 */

#include "cli/output/progress.h"
#include "client/mirror/frontend.h"

/* The library counts its work in `line`, which you begin and end. NULL: show no progress. */
struct frontend terminal_frontend(struct progress *line);

#endif
