/*
 * owner - root becomes the user of the server, so that new files belong to that user.
 *
 * The server's user owns the workspace. If the workspace was on the lost disk, the new disk
 * belongs to root. Then the owner of a backup's directory is the server's user.
 */
#ifndef CLI_KNARRD_OWNER_H
#define CLI_KNARRD_OWNER_H

#include "conf/conf.h"

/* `may_be_new`: the user also gets a workspace that is missing, or belongs to root. */
enum outcome owner_become(const struct conf *, bool may_be_new, struct report *);

/* Root makes a directory for the server's user.  The caller checks the result: exFAT has no owners. */
void owner_provide(const struct conf *, const char *directory);

#endif
