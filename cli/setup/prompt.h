#ifndef CLI_SETUP_PROMPT_H
#define CLI_SETUP_PROMPT_H

/*
 * prompt - lets a command such as `init` ask the user a question, and reads the answer from
 * standard input. Both functions return false if the input has ended.
 */

#include <stdbool.h>

/*
 * Replace *answer by the next line without blanks at its ends, on the heap. After an empty line,
 * *answer stays; the question shows that default.
 */
bool prompt_line(const char *question, char **answer);
/* The same without an echo and without a default. Only a terminal gets the question. */
bool prompt_secret(const char *question, char **answer);

#endif
