#ifndef CLIENT_BACKUPS_LAG_H
#define CLIENT_BACKUPS_LAG_H

/*
 * lag - the meaning of a status, for the command line and for HTTP.
 */

#include "client/knarr.h"

/*
 * False: the backup is down or stalled, has failed paths, open findings or an overdue scan, or
 * lacks a change older than max_lag_ms (0: no limit). A new backup lacks old files until the end of
 * the first copy, which is no failure.
 */
bool lag_is_well(const struct knarr_lag *, uint64_t max_lag_ms);

/*
 * Why the backup could not replace the primary now, as words that follow its name; "": the backup
 * is complete. A complete backup may lack the changes of the last max_lag_ms, or with 0, the
 * changes that the state "syncing" allows. Otherwise every write would raise an alarm.
 */
const char *lag_gap(const struct knarr_lag *, uint64_t max_lag_ms);

/* The disk travels, within its away_days. Such a backup is not complete, but satisfies a check. */
bool lag_is_away(const struct knarr_lag *);

/* "SyncFile" for "put".  `op` is from struct knarr_target; an unknown name stays unchanged. */
const char *lag_op_for_openviking(const char *op);

#endif
