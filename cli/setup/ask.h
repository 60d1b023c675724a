#ifndef CLI_SETUP_ASK_H
#define CLI_SETUP_ASK_H

/*
 * ask - asks the running server, through the program knarr.
 *
 * That program finds the endpoint, the keys and a cluster's leader. And a child process can be left
 * behind if the server hangs.
 */

#include "base/health/health.h"
#include "conf/conf.h"

#include <jansson.h>

/*
 * Return the verdict of `knarr status --check`, also without a server. The caller calls
 * health_fini().
 */
struct health ask_health(const struct conf *);
/* Return the output of `knarr status --json`; NULL: no answer. */
json_t *ask_status(const struct conf *);
/* Return the part of the status about one backup; or NULL. */
json_t *ask_backup(const json_t *status, const char *name);

#endif
