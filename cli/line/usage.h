#ifndef CLI_LINE_USAGE_H
#define CLI_LINE_USAGE_H

/*
 * usage - the meaning of the words after a command's name, read from its row in cli/table.h. The
 * check of the arguments and the tab completion use it.
 *
 * The `arguments` of a row are a text for people, and also the grammar for short paths, several
 * sources and completion.  So a new row needs no code for these features.
 *
 *     "FILE... PATH"                 placeholders; "..." repeats a placeholder
 *     "NAME|primary"                 alternatives; a word in lower case stands for itself
 *     "NAME [--at TIME] [--force]"   options, with a value if the value follows directly
 *
 * The placeholder tells the role of an argument, or of an option's value:
 *
 *     contains PATH                  a file or a directory on the server, or in a watched folder
 *     contains PATH|DIR              the same, or a watched folder itself, even for a write
 *     NAME, BACKUP, OLD              the name of a backup
 *     FILE, DIR, KEY, *.conf         a local file or directory
 *     TEXT                           any text; no other value of an option may be empty
 *     PORT                           a number up to 65535
 *
 * The options come from the popt tables.
 */

#include "cli/line/call.h"

enum { USAGE_WORD_BYTES = 40, USAGE_SLOTS_MAX = 8, USAGE_OPTIONS_MAX = 48 };

enum role { ROLE_OTHER, ROLE_URI, ROLE_BACKUP, ROLE_LOCAL };

struct usage_option {
    char name[USAGE_WORD_BYTES];  /* "--depth" */
    char letter;                  /* of the short form, or 0 */
    char value[USAGE_WORD_BYTES]; /* the placeholder; "": the option has no value */
    const struct poptOption *row;
};

struct usage {
    char slots[USAGE_SLOTS_MAX][USAGE_WORD_BYTES]; /* placeholders of the arguments, in order */
    int slot_count;
    int repeated; /* the index of the slot with "...", or -1 */
    struct usage_option options[USAGE_OPTIONS_MAX];
    int option_count;
};

/*
 * Read the arguments and options of a command.  `command` NULL: all shared options.
 */
void usage_read(struct usage *, const struct command *);

/* Return the placeholder for argument `index` of `count` arguments; "" for a surplus argument. */
const char *usage_slot(const struct usage *, int index, int count);

enum role usage_role(const char *placeholder);

/* Return the option in "--depth", "--depth=2", "-L" or "-aL"; else NULL. */
const struct usage_option *usage_option(const struct usage *, const char *word);

/*
 * Return the placeholder of the next word if `word` is an option that lacks its value; else NULL.
 */
const char *usage_value_after(const struct usage *, const char *word);

/* Return true if the word begins with a dash.  "-" alone is an argument. */
bool usage_is_option(const char *word);

#endif
