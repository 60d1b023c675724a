#ifndef CLI_LINE_ARGUMENTS_H
#define CLI_LINE_ARGUMENTS_H

/*
 * arguments - checks and completes the arguments of a command, as its usage (usage.h) describes
 * them, and then runs the command.
 *
 * A command sees only whole URIs: "photos/a.jpg" arrives as "viking://resources/photos/a.jpg".
 */

#include "cli/line/call.h"

/*
 * Return the URI for a word of the user, on the heap.  A short path begins below
 * viking://resources, and "." is this directory.  A word with a scheme or with a slash at the start
 * stays unchanged.  So does the empty word, which must not mean "all files".
 */
char *arguments_uri(const char *word);

/*
 * Return the same path, with escapes for the signs that only a write refuses: "C#.md" becomes
 * "C%23.md". Escapes and calendar variables stay.  The caller frees the result.
 */
char *arguments_writable(const char *uri);

/* Check the number of arguments, and run the command.  popt has removed the options before. */
enum exit_code arguments_run(struct call *);

/* Call `found` with the name of each backup in the configuration.  Print no errors. */
void arguments_backups(void (*found)(void *context, const char *name), void *context);

/* Return true if the word begins with viking:// or s3://. */
bool arguments_has_scheme(const char *word);

#endif
