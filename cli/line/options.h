#ifndef CLI_LINE_OPTIONS_H
#define CLI_LINE_OPTIONS_H

/*
 * options - the variables that popt fills, for all options of all commands, and their parsers.
 *
 * Numbers stay text until a command parses them with a function below.
 */

#include "base/names/moment.h"
#include "cli/line/call.h"
#include <stdbool.h>
#include <stdint.h>

struct options {
    char *endpoint, *config, *account, *user;
    char *server_key, *key;
    char *key_copy; /* of the root key */
    int is_human, is_summary;
    bool has_several; /* no option: the command runs once for each of several sources */
    int help, json;
    int wait, receipt, yes;
    char *timeout, *acks;
    char *content, *from_file, *mode, *offset, *limit, *depth, *size;
    char *consistency, *min_seq;
    int append, recursive, all, is_long, parents, ignore_case, consistent, deleted, overwrite;
    char *uri, *on;
    const char *at, *since, *from, *versions_before;
    int check, parent;
    char *max_lag;
    char *cursor;
    int follow;
};

extern struct options options;

/* Rows of a popt table that include another table. */
#define OPTIONS_UNDER(heading, table)                                                   \
    {                                                                                   \
        NULL, 0, POPT_ARG_INCLUDE_TABLE, (void *) (uintptr_t) (table), 0, heading, NULL \
    }
#define INCLUDE_OPTIONS(table) OPTIONS_UNDER(NULL, table)

/* For the commands that take the address of a bucket. */
#define HELP_S3_ENDPOINT "the address of the S3 service (default: AWS)"
#define HELP_REGION "the bucket's region (default: us-east-1)"
#define HELP_ACCESS_KEY \
    "the access key; the secret key is read from standard input (default: the AWS tools' keys)"

extern const struct poptOption change_options[], consistency_options[], json_option[];

/* The `val` of --on. We refuse to take it twice, because the user would expect both to count. */
enum { OPTION_ON = 1 };

enum { SHARED_OPTIONS_ROWS = 5 };

/* Fill a table with the shared options that the command takes; with NULL, with all of them. */
void options_shared(const struct command *, struct poptOption table[SHARED_OPTIONS_ROWS]);

/*
 * Refuse options that would have no effect. False: "--NAME `reason`" is printed for the first one.
 */
bool options_refuse(const struct call *, const struct poptOption *table, const char *reason);

/* Refuse --account and --user if the command, for lack of a PATH, concerns all accounts. */
bool options_account_has_path(const struct call *, bool has_path);
/* Refuse the options for another machine's server. */
bool options_refuse_connection(const struct call *, const char *reason);

/* Parse a number; take `otherwise` if `text` is NULL.  False: the mistake is printed. */
bool option_number(const struct call *, const char *name, const char *text, uint64_t otherwise,
    uint64_t *value);
/* Parse a duration such as 1.5, 60s, 5min or 1d into milliseconds; 0 if `text` is NULL. */
bool option_seconds(const struct call *, const char *name, const char *text, uint64_t *value_ms);
/* Parse a time that is not in the future. The period ends now at the latest. */
bool option_period(const struct call *, const char *text, struct period *);
bool option_mode(const struct call *, const char *text, uint32_t *mode);

/* Parse the common options of changes, and of reads. */
bool options_for_write(const struct call *, struct knarr_write_options *);
bool options_for_read(const struct call *, struct knarr_read_options *);

#endif
