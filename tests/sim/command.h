#ifndef TESTS_SIM_COMMAND_H
#define TESTS_SIM_COMMAND_H

/*
 * command - a program that operators run next to the server, with the same configuration.
 */

#include "conf/conf.h"

#include <jansson.h>

/* Returns the command's output as JSON, or NULL if the output is not JSON. */
json_t *command_run(enum outcome (*command)(const struct conf *, struct report *));

#endif
