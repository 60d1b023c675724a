#ifndef CLI_KNARRD_HELP_H
#define CLI_KNARRD_HELP_H

/*
 * help - the options of a single command, and suggestions for unknown options.
 *
 * All commands of knarrd share a popt table.  The description of an option names its commands in
 * parentheses: "answer in JSON (doctor, key audit)".
 */

#include <popt.h>

enum { EXIT_DONE = 0, EXIT_FAILED = 1, EXIT_USAGE = 2 };

/* Print the options of the command in the context; without a command, the whole help. */
void help_print(const struct poptOption *table, poptContext);

/* Print the error `problem` of popt, with the most similar option of the table. */
void help_refuse(const struct poptOption *table, poptContext, int problem);

/*
 * Parse the options of a command with its own table, and call `run` with the other words; that list
 * ends with NULL. --help and a wrong option end the command instead. Returns the exit status.
 */
int help_run(const struct poptOption *table, int argc, const char **argv,
    int (*run)(void *command, const char **words), void *command);

#endif
