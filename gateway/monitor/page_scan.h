#ifndef GATEWAY_MONITOR_PAGE_SCAN_H
#define GATEWAY_MONITOR_PAGE_SCAN_H

/*
 * page_scan - POST /api/v1/system/backend/scan: `knarr verify` for the page.
 *
 * The server ends a scan whose client stops asking.  So the monitor's thread asks, and the scan
 * goes on when the page is closed.
 */

#include "client/knarr.h"

#include <jansson.h>

/* Begin a scan.  Then wake the monitor. */
void page_scan_begin(struct knarr *, bool reads_content, struct knarr_result *);

/* Return true while the scan runs. */
bool page_scan_poll(struct knarr *);

/*
 * Return the progress or the result of this gateway's last scan; or null.  Never waits for the
 * server.
 */
json_t *page_scan_json(void);

#endif
