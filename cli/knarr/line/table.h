#ifndef CLI_KNARR_LINE_TABLE_H
#define CLI_KNARR_LINE_TABLE_H

/*
 * table - finds commands by their names, and prints the lists of commands.
 *
 * A name may have several words.  Commands with the same first words are a group: "sync" is the
 * group of "sync status" and "sync wait".  Lists of words end with NULL.
 */

#include "cli/knarr/call.h"

struct section { /* of the help text */
    const char *title;
    const struct command *commands;
};

/* In cli/knarr/main.c. */
extern const struct section sections[];
extern const size_t section_count;

/* Return a command by its index in all sections; NULL after the last command. */
const struct command *table_at(size_t index);

/* Return the rest of the command's name after the first `count` words; NULL if the words differ. */
const char *table_rest(const struct command *, const char **words, int count);

/*
 * Return the command at the start of `words`, and in *count the number of words in its name; or
 * NULL.
 */
const struct command *table_find(const char **words, int *count);

/* Return the number of words at the start of `words` that name a group. */
int table_group_words(const char **words);

void table_print_all(void);
/* Print the commands of the group that the first `count` words name. */
void table_print_group(const char **words, int count);

/*
 * Refuse words that name no command.  Print the most similar command, or the commands of the group.
 */
enum exit_code table_refuse(const char **words);

#endif
