#ifndef CLIENT_BACKUPS_LAG_H
#define CLIENT_BACKUPS_LAG_H

/*
 * lag - the meaning of a status, for the command line and for HTTP.
 */

#include "client/knarr.h"

/* The disk travels, within its away_days. */
bool lag_is_away(const struct knarr_backup_status *);

/* "SyncFile" for "put".  `op` is from struct knarr_path_status; an unknown name stays unchanged. */
const char *lag_op_for_openviking(const char *op);

#endif
