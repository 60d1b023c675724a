#ifndef GATEWAY_MONITOR_VERDICT_H
#define GATEWAY_MONITOR_VERDICT_H

/*
 * verdict - the monitor's problems and notes, as far as the caller of a request may know them.
 *
 *     an item                     is shown as in `knarr status` to
 *     about a watched folder      an administrator who reaches that folder
 *     that may name another file  one who reaches every private folder, and every account with files
 *     any other                   every administrator
 *
 * The role root counts as an administrator of all accounts. Everybody else gets health_redact().
 */

#include "gateway/monitor/monitor.h"
#include "gateway/request/request.h"

/* The caller calls health_fini(). Both functions may block briefly, to read the list of marks. */
struct health verdict_for(const struct request *, const struct monitor_view *);

/* Return true if the caller, in whatever role, may open the copy of this watched folder. */
bool verdict_reaches_folder(const struct request *, const char *uri);

/* Return true if the item has a URI, or a path in a place, which may be that of any account. */
bool verdict_may_name_file(const struct health_item *);

#endif
