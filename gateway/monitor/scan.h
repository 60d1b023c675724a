#ifndef GATEWAY_MONITOR_SCAN_H
#define GATEWAY_MONITOR_SCAN_H

/*
 * scan - POST /api/v1/system/backend/scan: `knarr verify` for the page.
 *
 * The server ends a scan whose client stops asking.  So the thread of the watch asks, and the scan
 * goes on when the page is closed.
 */

#include "client/knarr.h"

#include <jansson.h>

void scan_follow(struct knarr *);

/* The progress or the result of this gateway's last scan; or null.  Never waits for the server. */
json_t *scan_json(void);

#endif
