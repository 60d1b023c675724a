#ifndef CLI_KNARRD_ASK_H
#define CLI_KNARRD_ASK_H

/*
 * ask - ask the running server about its backups.
 *
 * Beside a server, doctor opens no backup.  The server knows whether the
 * place answers, and whether it is the right place.
 */

#include "conf/conf.h"

#include <jansson.h>

/* The output of `knarr sync status --json`; NULL: no answer. */
json_t *ask_status(const struct conf *);
/* The part of the status about one backup; or NULL. */
json_t *ask_backup(const json_t *status, const char *name);

#endif
