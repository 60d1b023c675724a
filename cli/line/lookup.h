#ifndef CLI_LINE_LOOKUP_H
#define CLI_LINE_LOOKUP_H

/*
 * lookup - finds the command that a user's words name in cli/table.h, for the parser, the help and
 * the completion. A group is the commands with the same first word, such as `backup`. Every list of
 * words ends with NULL.
 */

#include "cli/table.h"

/* Walk through the commands of all sections. NULL follows the last one. */
const struct command *table_first(void);
const struct command *table_next(const struct command *);

/* Return the group of a command's name, or NULL. */
const struct group *table_group(const char *name);

/* Return the rest of the command's name after the first `count` words; NULL if the words differ. */
const char *table_rest(const struct command *, const char **words, int count);

/*
 * Return the command that the words name, or NULL. Its options may stand anywhere, also before and
 * inside its name. `rest` needs room for all words, and gets them without the name.
 */
const struct command *table_find(const char **words, const char **rest);

/* Return the number of words at the start of `words` that name a group. */
int table_group_words(const char **words);
bool table_is_member(const struct command *, const char **words, int count); /* of that group */

/* Refuse words that name no command, and suggest the right one. The words have no options. */
enum exit_code table_refuse(const char **words);

#endif
