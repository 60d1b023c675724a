#ifndef CLI_KNARRD_HELP_H
#define CLI_KNARRD_HELP_H

/*
 * help - the options of a single command, and suggestions for unknown options.
 *
 * All commands of knarrd share a popt table.  The description of an option names its commands in
 * parentheses: "answer in JSON (doctor, key audit)".
 */

#include <popt.h>

/* Print the options of the command in the context; without a command, the whole help. */
void help_print(const struct poptOption *table, poptContext);

/* Print all options, for a command with its own table. */
void help_print_all(const struct poptOption *table);

/* Print the error `problem` of popt, with the most similar option of the table. */
void help_refuse(const struct poptOption *table, poptContext, int problem);

#endif
