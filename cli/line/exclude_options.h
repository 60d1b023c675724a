#ifndef CLI_LINE_EXCLUDE_OPTIONS_H
#define CLI_LINE_EXCLUDE_OPTIONS_H

/*
 * exclude_options - turns --exclude and --exclude-from into one list of patterns.
 *
 * A file has rsync's format: one pattern on each line, optionally after "- ". Blank lines don't
 * count, nor do comments, which begin with '#' or ';'. knarr has no includes, so it refuses a file
 * with them: to ignore such a line would leave out the very files that you want to keep. A pattern
 * on the command line follows the same rules, but is never a comment.
 *
 * Patterns start at the top of the tree, but restic, Borg and the shell's completion have taught
 * people to write paths. For the directory ~/Documents, all of these therefore become /private:
 *
 *     ./private    ~/Documents/private    /home/ann/Documents/private    Documents/private
 *
 * A directory may contain its own name, so the last two can also match as they are. If one does, it
 * stays, so that we send no file that the user may have meant to leave out.
 */

#include "cli/line/call.h"

extern const struct poptOption exclude_options[]; /* for inclusion in a command's table */

bool exclude_options_are_given(void);
/*
 * Make the list for a local directory, and print the patterns that change or match nothing there.
 * NULL: the tree is on the server. A second call does nothing. False: the mistake is printed.
 */
bool exclude_options_read(const char *directory);
char *const *exclude_options_patterns(void); /* as in base/names/patterns.h */

#endif
