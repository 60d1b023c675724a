#ifndef CLI_KNARR_OPTIONS_H
#define CLI_KNARR_OPTIONS_H

/*
 * options - the variables that popt fills, for all options of all commands, and their parsers.
 *
 * Numbers stay text until a command parses them with a function below.
 */

#include "base/names/moment.h"
#include "cli/knarr/call.h"
#include <stdbool.h>
#include <stdint.h>

struct options {
    char *endpoint, *config, *account, *user;
    char *server_key, *key;
    char *key_copy; /* of the root key */
    int is_human, is_summary;
    bool has_several; /* no option: the command runs once for each of several sources */
    int help, version, json;
    int wait, receipt, yes;
    char *timeout, *acks;
    char *content, *from_file, *mode, *offset, *limit, *depth, *size;
    char *consistency, *min_seq;
    int append, recursive, all, is_long, parents, ignore_case, whole, deleted;
    char *uri, *on;
    const char *at, *since, *from, *versions_before;
    int check, parent;
    char *max_lag;
};

extern struct options options;

/* For inclusion in a command's table. */
extern const struct poptOption global_options[], change_options[], consistency_options[],
    json_option[];

/* Parse a number; take `otherwise` if `text` is NULL.  False: the mistake is printed. */
bool option_number(const struct call *, const char *name, const char *text, uint64_t otherwise,
    uint64_t *value);
/* Parse a duration such as 1.5, 60s, 5m or 1d into milliseconds; 0 if `text` is NULL. */
bool option_seconds(const struct call *, const char *name, const char *text, uint64_t *value_ms);
/* Parse a time that is not in the future. The period ends now at the latest. */
bool option_period(const struct call *, const char *text, struct period *);
bool option_mode(const struct call *, const char *text, uint32_t *mode);

/* Parse the common options of changes, and of reads. */
bool options_for_write(const struct call *, struct knarr_write_options *);
bool options_for_read(const struct call *, struct knarr_read_options *);

#endif
