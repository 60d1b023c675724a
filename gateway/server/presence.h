#ifndef GATEWAY_SERVER_PRESENCE_H
#define GATEWAY_SERVER_PRESENCE_H

/*
 * presence - asks the server whether a URI names a file, a directory, or nothing.
 */

#include "client/knarr.h"

enum presence { IS_ABSENT, IS_FILE, IS_DIRECTORY, IS_UNKNOWN };

/* Ask the server.  IS_UNKNOWN: the result has the reason.  Otherwise the result is clear. */
enum presence presence_of(struct knarr *, const char *uri, struct knarr_result *);

#endif
