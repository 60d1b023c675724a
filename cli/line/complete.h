#ifndef CLI_LINE_COMPLETE_H
#define CLI_LINE_COMPLETE_H

/*
 * complete - tab completion: the hidden command behind the scripts in packaging/completion/.
 *
 *     knarr complete LINE          for zsh and fish
 *     knarr complete LINE PART     for bash
 *
 * LINE is the command line up to the cursor, as typed.  The command prints the candidates for the
 * last word, a line for each candidate.  A tab and a description may follow the candidate.
 * Commands, options and the roles of arguments come from cli/table.h (see usage.h).
 *
 * bash replaces only PART, the end of the word after a ':', a '=' or an open quote, and inserts a
 * candidate as it is.  So with PART, the candidates begin there, are quoted, and have no
 * descriptions.
 *
 * EXIT_FAILED: the word is a local file, which the shell completes by itself.
 */

#include "cli/line/call.h"

/* Print the candidates.  `words`: LINE, perhaps PART, and NULL. */
enum exit_code complete(const char **words);

#endif
