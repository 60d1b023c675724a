#ifndef CONF_KEY_COPY_H
#define CONF_KEY_COPY_H

/* key_copy - the operator's own copy of the root key, for `knarr drill --key`. */

#include "conf/conf.h"

/*
 * Read the copy, and give its id. "-" is standard input. REFUSED also for a file that would be lost
 * with the server: its own key file, or a file in its workspace. `conf` may be NULL.
 */
enum outcome key_copy_read(const struct conf *, const char *file, uint64_t *id, struct report *);

#endif
