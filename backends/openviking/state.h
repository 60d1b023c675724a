#ifndef BACKENDS_OPENVIKING_STATE_H
#define BACKENDS_OPENVIKING_STATE_H

/*
 * state - the files on the primary in which OpenViking records the progress of its backups.
 *
 *     up to 0.5.0    /_system/.multiwrite.global.json   written with every change
 *                    .sync_log.json                     in each directory
 *     later          /_system/.multiwrite.json          written at a start
 *                    /ACCOUNT/_system/partitions
 *
 * knarr neither reads nor writes these files.  An import removes them, and OpenViking then begins
 * as with new backups.  So a file in /_system shows that OpenViking has run after knarr.
 */

#include "backends/openviking/metafile.h"

#define SYNC_LOG_NAME ".sync_log.json"

/* The paths in /_system, in the order of their removal; ends with NULL. */
extern const char *const openviking_state_paths[];

/* Look for the paths above. RETRY: the primary does not answer. */
enum outcome openviking_has_run(const struct metafile_home *primary, bool *has_run,
    struct report *);

/* True for the state outside /_system, and for the temporary files of unfinished writes. */
bool openviking_is_leftover(const char *path);

#endif
