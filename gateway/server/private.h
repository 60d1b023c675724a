#ifndef GATEWAY_SERVER_PRIVATE_H
#define GATEWAY_SERVER_PRIVATE_H

/*
 * private - guards the two ways on which a gateway answers without asking the router: files from the
 * primary's disk, and the monitor's status. Each call looks at the server's list of marks
 * (base/privacy.h), so a new mark counts at once. Without that list, everything counts as private.
 */

#include "conf/conf.h"
#include "gateway/request/request.h"

/* Return true if the path may be within anybody's private copy. */
bool private_may_cover(const struct conf *, const char *path);
/* Return true if the path, or with NULL any path, is in a copy that is closed to the request. May block. */
bool private_is_closed(const struct request *, const char *path);
/* Return true for the role root, unless a private copy is closed to the request. May block. */
bool private_shows_all(const struct request *);

#endif
