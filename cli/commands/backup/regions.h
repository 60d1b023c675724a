#ifndef CLI_COMMANDS_BACKUP_REGIONS_H
#define CLI_COMMANDS_BACKUP_REGIONS_H

/*
 * regions - for the commands that take something away from a region (conf/served.h). A connected
 * region obeys within a moment. But one that is cut off goes on serving what it has, for a day, and
 * the user must learn that.
 *
 * Each function polls the server's status for three seconds at most.
 */

#include "cli/line/call.h"
#include "conf/conf.h"

/*
 * Wait until each region that may have the key obeys the change `seq`; with NULL, each region.
 * Otherwise print `lead` and a sentence for each of the others, and fail.
 */
enum exit_code regions_await_key(struct knarr *, const struct conf *, uint64_t seq,
    const struct conf_s3_key *, const char *lead);

/* Return true if this item of a reload may have taken rights from the keys of `knarr access`. */
bool regions_lose_keys(const struct knarr_reload_item *);
/* After such a reload, wait likewise. A standby has no regions, and so succeeds. */
enum exit_code regions_await_reload(struct knarr *);

/*
 * Wait for a sign of life from the backup's region. Returns 0 if one comes, or if it cannot serve
 * anyway; else until when it may serve, in seconds since the epoch. The connection may be NULL.
 */
uint64_t region_absent_until_s(struct knarr *, const struct conf_backend *);

#endif
