#ifndef CLI_SETUP_ASK_H
#define CLI_SETUP_ASK_H

/*
 * ask - gets the health and the status of the running server, for `doctor` and the notifier. It
 * runs the program knarr in a child process, instead of connecting itself.
 *
 * That program finds the endpoint, the keys and a cluster's leader. And if the server hangs, we can
 * give up on a child process.
 */

#include "base/health/health.h"
#include "conf/conf.h"

#include <jansson.h>

/*
 * Return the problems and notes of `knarr status --check`, also without a server. The caller calls
 * health_fini().
 */
struct health ask_health(const struct conf *);
/* Return the output of `knarr status --json`, which the caller owns. NULL: no answer. */
json_t *ask_status(const struct conf *);
/* Return the part of the status about one backup; or NULL. */
json_t *ask_backup(const json_t *status, const char *name);

#endif
