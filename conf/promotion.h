#ifndef CONF_PROMOTION_H
#define CONF_PROMOTION_H

/*
 * promotion - checks whether the settings allow a backup to become the primary, and rewrites
 * ov.conf for that. `knarr promote` and the server both use it.
 */

#include "conf/conf.h"

#define FORMER_PRIMARY "former-primary" /* the usual name of the old primary as a backup */

/*
 * Check what the settings alone can tell. `is_planned`: the server runs, and keeps its catalog.
 * `without`: the other backups that may be lost, with a bit for each index.
 * UNSUPPORTED: this backup can never be the primary, and the report only says why. After any other
 * refusal, the report names a way that works.
 */
enum outcome conf_check_promotion(const struct conf *, const char *backup, bool is_planned,
    uint64_t without, struct report *);

/*
 * Change *text, from which the configuration was read, so that the backup is the primary. The old
 * primary takes the backup's position under `old_name`; with NULL, it is left out. Variables in the
 * settings of a bucket stay variables. Every watched folder gets its second copy.
 */
enum outcome conf_edit_promotion(char **text, const struct conf *, const char *backup,
    const char *old_name, struct report *);

#endif
