#ifndef CLI_COMMANDS_RECOVER_BARE_H
#define CLI_COMMANDS_RECOVER_BARE_H

/*
 * bare - reads settings that an intruder may have written (suspect.c) as bare JSON. The reader of ov.conf
 * would expand variables and open files. This part needs no code of the server.
 */

#include <jansson.h>

#define SAVED_ENDING ".from-backup" /* of such settings, beside ov.conf */

struct conf;
struct conf_folder;

/* The caller releases these results. NULL: the text is no JSON, or has no folders. */
json_t *bare_parse(const char *text);
json_t *bare_folders(const char *text);
const char *bare_text(const json_t *folder, const char *key); /* or "" */

/* Return true if the saved settings let the server itself watch this folder. */
bool bare_had_own_watcher(const struct conf *, const struct conf_folder *);

#endif
