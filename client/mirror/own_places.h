#ifndef CLIENT_MIRROR_OWN_PLACES_H
#define CLIENT_MIRROR_OWN_PLACES_H

/*
 * own_places - keeps knarr's own directories out of an upload, which would otherwise copy itself.
 */

#include "client/mirror/copy_plan.h"

/* Return true if a local directory is a place, or has the state of a server or of this command. */
bool own_places_have(const char *directory);
/*
 * Return true, with a notice, if an upload meets a secret, a place, or the state of a server
 * or of this command.
 */
bool own_places_leave_out(struct copy_plan *, const struct copy_item *);
/* Return true if the local top is inside a place, and the copy would arrive below that top. */
bool own_places_contain_target(const struct copy_plan *);

#endif
