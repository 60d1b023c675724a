#ifndef CLI_LINE_LINE_H
#define CLI_LINE_LINE_H

/*
 * line - runs one command line: finds the command in the table, parses its options, and runs it.
 *
 * `argv` is that of main().
 */

#include "cli/table.h"

/* Return the command of this line, or NULL. */
const struct command *line_find(int argc, const char **argv);

/* Run the line, and return the exit status. */
int line_run(int argc, const char **argv);

/* Return true if the program was started under this name. */
bool line_is_called(const char **argv, const char *name);

/* Warn if we run as openviking-server, although a real OpenViking is attached. Accepts NULL. */
void line_warn_of_server_alias(const struct conf *);

#endif
