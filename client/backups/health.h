#ifndef CLIENT_BACKUPS_HEALTH_H
#define CLIENT_BACKUPS_HEALTH_H

/*
 * health - gets the server's verdict as a list, for the command line and for HTTP.
 */

#include "base/health/health.h"
#include "client/knarr.h"

/* Like knarr_health(). The list is empty after a failure. The caller calls health_fini(). */
enum knarr_outcome health_fetch(struct knarr *, uint64_t max_lag_ms, struct health *,
    struct knarr_result *);

/* The verdict after a failed request. `endpoint` is a server, or the list of a cluster's nodes. */
struct health health_of_failure(const char *endpoint, const struct knarr_result *);

#endif
