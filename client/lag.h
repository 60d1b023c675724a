#ifndef CLIENT_LAG_H
#define CLIENT_LAG_H

/*
 * lag - the meaning of a status, for the command line and for HTTP.
 */

#include "client/knarr.h"

/*
 * False: the backup is down or stalled, or lacks a change older than max_lag_ms (0: no limit). A
 * new backup lacks old files until the end of the first copy, which is no failure.
 */
bool lag_is_well(const struct knarr_lag *, uint64_t max_lag_ms);

/* "SyncFile" for "put".  `op` is from struct knarr_target; an unknown name stays unchanged. */
const char *lag_op_for_openviking(const char *op);

#endif
