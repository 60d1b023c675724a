#ifndef CLIENT_BACKUPS_LAG_H
#define CLIENT_BACKUPS_LAG_H

/*
 * lag - the meaning of a status, for the command line and for HTTP.
 */

#include "client/knarr.h"

/* Return true if the backup's disk is unplugged, and its away_days have not passed. */
bool lag_is_away(const struct knarr_backup_status *);

/* Return OpenViking's name of an operation: "SyncFile" for "put". An unknown name stays. */
const char *lag_op_for_openviking(const char *op);

#endif
