#ifndef CLI_TABLE_H
#define CLI_TABLE_H

/*
 * table - all commands of knarr. The parser, the help, the completion and the manual's synopsis
 * come from these rows.
 *
 * Some commands open the workspace or a backup themselves, and need the server's code. Loading its
 * libraries would double the start-up time of every `knarr ls`, so the table is compiled twice:
 *
 *     knarr     has no `run` in those rows, and hands such a command line over to knarrd
 *     knarrd    has all rows complete, and is the command line if it is started as "knarr"
 */

#include "cli/line/call.h"

#include <limits.h>

enum { MANY = INT_MAX }; /* `most` of a row with "PATH..." */

enum trait {
    /* Which shared options the command takes. It refuses the others. */
    CONNECTS = 1 << 0,      /* --endpoint, --server-key and --client-key */
    HAS_ACCOUNT = 1 << 1,   /* --account and --user */
    HAS_NO_CONFIG = 1 << 2, /* not even --config */

    /* What happens to a PATH. See cli/line/watched_path.h. */
    HAS_PATHS = 1 << 3,     /* a short path, or one in a watched folder, becomes a URI */
    CHANGES_PATHS = 1 << 4, /* the command changes or removes the file */
    CREATES_PATHS = 1 << 5, /* the command may create it, as with each NEW-PATH */
    ESCAPES_PATHS = 1 << 6, /* # and ? need an escape, as in every write */

    /* Where the command is shown. */
    IS_MINOR = 1 << 7,    /* `knarr --help` gives only its name */
    IS_UNLISTED = 1 << 8, /* only in the manual: OpenViking's scripts type it */
    IS_INTERNAL = 1 << 9, /* nowhere: only knarr runs it */
};

struct command {
    const char *name;      /* one or more words: "backup add" */
    const char *arguments; /* the placeholders have a meaning: see cli/line/usage.h */
    const char *summary;   /* one line */
    const char *example;   /* one or more lines */
    unsigned traits;
    int least, most; /* arguments */
    enum exit_code (*run)(struct call *);
    const struct poptOption *options; /* or NULL */
    const char *details;              /* more lines for the command's help; or NULL */
};

/* A part of `knarr --help`. */
struct section {
    const char *title;
    const struct command *commands;
};

/* The commands with the same first word. */
struct group {
    const char *word, *summary;
};

/* Each array ends with an empty row. */
extern const struct section sections[];
extern const struct group groups[];

#endif
