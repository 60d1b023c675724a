#ifndef ACTORS_POLICY_SHARED_DISK_H
#define ACTORS_POLICY_SHARED_DISK_H

/*
 * shared_disk - finds a watched folder whose large files would all go with one disk. Commands refuse
 * to set that up (cli/setup/risks.h), and the status has a note.
 */

#include "conf/conf.h"

/*
 * Return true if the folder has no second copy, and lies on the same disk as each of its backups.
 * `present` has a bit for each backup whose disk is known to be mounted. The path of any other one
 * leads to the disk of its mount point, which proves nothing.
 */
bool folder_shares_disk_with_backups(const struct conf *, const struct conf_folder *,
    uint64_t present);

#endif
