#ifndef BACKENDS_OPENVIKING_STATE_H
#define BACKENDS_OPENVIKING_STATE_H

/*
 * state - recognises the files in which OpenViking, when it runs without knarr, records the
 * progress of its own backups. They lie on the primary, and depend on its version:
 *
 *     up to 0.5.0    /_system/.multiwrite.global.json   written with every change
 *                    .sync_log.json                     in each directory
 *     later          /_system/.multiwrite.json          written at a start
 *                    /ACCOUNT/_system/partitions
 *
 * knarr neither reads nor writes their content. It removes them when it takes over the primary, so
 * that OpenViking would later begin as with new backups. A file in /_system therefore shows that
 * OpenViking has run after knarr.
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
