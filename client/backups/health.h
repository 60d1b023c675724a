#ifndef CLIENT_BACKUPS_HEALTH_H
#define CLIENT_BACKUPS_HEALTH_H

/*
 * health - asks the server whether all is well, for the command line and the gateway. The answer,
 * called the verdict, is a list of problems and notes (base/health/health.h).
 */

#include "base/health/health.h"
#include "client/knarr.h"

/* Like knarr_health(). The list is empty after a failure. The caller calls health_fini(). */
enum knarr_outcome health_fetch(struct knarr *, uint64_t max_lag_ms, struct health *,
    struct knarr_result *);

/*
 * Return a verdict that explains why the request has failed. `endpoint` is the server, or the list
 * of a cluster's nodes. The caller calls health_fini().
 */
struct health health_of_failure(const char *endpoint, const struct knarr_result *);

#endif
