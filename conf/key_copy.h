#ifndef CONF_KEY_COPY_H
#define CONF_KEY_COPY_H

/*
 * key_copy - reads the operator's own copy of the root key, which is kept away from the server.
 * With it, `knarr drill --key` tests that this copy would serve for a recovery.
 */

#include "conf/conf.h"

/*
 * Read the copy, and set `id` to its keys_id(). "-" is standard input. REFUSED also for a file that
 * would be lost with the server: its own key file, or a file in its workspace. `conf` may be NULL.
 */
enum outcome key_copy_read(const struct conf *, const char *file, uint64_t *id, struct report *);

#endif
