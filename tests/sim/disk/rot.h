#ifndef TESTS_SIM_DISK_ROT_H
#define TESTS_SIM_DISK_ROT_H

/*
 * rot - data on a backup's disk changes after a successful sync.
 *
 * Rot strikes the files of clients, except files that exist only on backups and so have no other
 * copy. Operators repair rot in the usual way, with `knarr verify --repair`.
 */

#include <stdbool.h>
#include <stdint.h>

/*
 * Damage a backup.  One file gets other bytes with the same time, a shorter size or another name,
 * or disappears.
 */
void rot_strike(unsigned backup, uint64_t chance);

#endif
