#ifndef CLI_SETUP_PROMPT_H
#define CLI_SETUP_PROMPT_H

/* prompt - reads an answer from standard input. False: the input has ended. */

#include <stdbool.h>

/*
 * Replace *answer by the next line without blanks at its ends, on the heap. After an empty line,
 * *answer stays; the question shows that default.
 */
bool prompt_line(const char *question, char **answer);
/* The same without an echo and without a default. Only a terminal gets the question. */
bool prompt_secret(const char *question, char **answer);

#endif
