#ifndef CLI_LINE_EXCLUDE_OPTIONS_H
#define CLI_LINE_EXCLUDE_OPTIONS_H

/*
 * exclude_options - turns --exclude and --exclude-from into one list of patterns.
 *
 * A file has rsync's format: one pattern on each line, optionally after "- ". Blank lines don't count,
 * nor do comments, which begin with '#' or ';'. knarr has no includes, so it refuses a file with
 * them: to ignore such a line would leave out the very files that you want to keep.
 */

#include "cli/line/call.h"

extern const struct poptOption exclude_options[]; /* for inclusion in a command's table */

bool exclude_options_are_given(void);
/* Read the files. A second call reads nothing. False: the mistake is printed. */
bool exclude_options_read(void);
char *const *exclude_options_patterns(void); /* as in base/names/patterns.h */

#endif
