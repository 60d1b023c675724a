#ifndef CLI_KNARRD_INIT_PROMPT_H
#define CLI_KNARRD_INIT_PROMPT_H

/*
 * prompt - reads an answer from standard input.  Only a terminal gets the question.
 */

#include <stdbool.h>

/*
 * Replaces *answer by the next line without blanks at its ends, on the heap.  After an empty line,
 * *answer stays; the question shows that default.  False: the input has ended.
 */
bool prompt_line(const char *question, char **answer);

/* The same without an echo and without a default. */
bool prompt_secret(const char *question, char **answer);

#endif
