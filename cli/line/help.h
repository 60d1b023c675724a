#ifndef CLI_LINE_HELP_H
#define CLI_LINE_HELP_H

/*
 * help - prints the help of the program, of a group such as `backup`, and of a single command. The
 * texts come from cli/table.h.
 */

#include "cli/table.h"

typedef bool help_filter(const char *name);

void help_print_program(help_filter *is_refused);     /* leaves those commands out; NULL: none */
void help_print_group(const char **words, int count); /* the first `count` words name the group */
void help_print_command(const struct command *, poptContext);

#endif
