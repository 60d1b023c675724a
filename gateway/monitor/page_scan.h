#ifndef GATEWAY_MONITOR_PAGE_SCAN_H
#define GATEWAY_MONITOR_PAGE_SCAN_H

/*
 * page_scan - runs `knarr verify` for the web page, which asks for it with POST
 * /api/v1/system/backend/scan.
 *
 * The server ends a scan whose client stops asking.  So the thread of monitor.h asks, and the scan
 * goes on when the page is closed.
 */

#include "client/knarr.h"

#include <jansson.h>

/* Begin a scan. Call monitor_wake() afterwards. */
void page_scan_begin(struct knarr *, bool reads_content, struct knarr_result *);

/* Ask the server for the progress, which keeps the scan alive. Return true while it runs. */
bool page_scan_poll(struct knarr *);

/*
 * Return the progress or the result of this gateway's last scan; or null.  Never waits for the
 * server.
 */
json_t *page_scan_json(void);

#endif
