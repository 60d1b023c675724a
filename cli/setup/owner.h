/*
 * owner - lets a command that runs as root become the server's user, so that the files it creates
 * belong to that user.
 *
 * The server's user owns the workspace. If the workspace was on the lost disk, the new disk
 * belongs to root. Then the service's ov.conf means the service's user, and another ov.conf means
 * the owner of that file. A backup never decides: its owner may be hostile, and on another machine
 * the same number is another user.
 *
 * Root gives away only a directory that is unused or knarr's, and none behind another user's link.
 */
#ifndef CLI_SETUP_OWNER_H
#define CLI_SETUP_OWNER_H

#include "conf/conf.h"
#include "conf/service.h"

#include <sys/types.h>

/*
 * Switch from root to the server's user.  `may_be_new`: the user also gets a workspace that is
 * missing, or belongs to root.
 */
enum outcome owner_become(const struct conf *, bool may_be_new, struct report *);

/* Return true for a directory that is missing, empty, or a workspace. */
bool owner_may_take_workspace(const char *directory);
/* As root: give a workspace that belongs to root, as a new disk does, to the server's user. */
enum outcome owner_give_workspace(const struct conf *, uid_t owner, struct report *);

/* Return the user of this process after owner_become() with `may_be_new`. */
uid_t owner_after_recovery(const struct conf *);

/*
 * Create a directory for the server's user, as root.  The caller checks the result: exFAT has no
 * owners.
 */
void owner_provide(const struct conf *, const char *directory);

#endif
