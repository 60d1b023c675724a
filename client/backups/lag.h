#ifndef CLIENT_BACKUPS_LAG_H
#define CLIENT_BACKUPS_LAG_H

/*
 * lag - interprets some fields of what knarr_status() reports, so that the command line and the
 * gateway agree on them.
 */

#include "client/knarr.h"

/* Return true if the backup's disk is unplugged, and its away_days have not passed. */
bool lag_is_away(const struct knarr_backup_status *);

/* Return the buckets of a region, and then NULL. One free() releases the list and its texts. */
char **lag_served(const struct knarr_backup_status *);

/* Return OpenViking's name of an operation: "SyncFile" for "put". An unknown name stays. */
const char *lag_op_for_openviking(const char *op);

#endif
