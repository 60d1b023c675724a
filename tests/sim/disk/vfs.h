#ifndef TESTS_SIM_DISK_VFS_H
#define TESTS_SIM_DISK_VFS_H

/*
 * vfs - puts SQLite's files on the simulated disk, too.
 *
 * As in SQLite's Unix VFS, the first sync of a new journal also makes the name durable. The VFS has
 * no shared memory. The catalog needs none, because it has exclusive access to the database.
 */

#include "tests/sim/runtime/random.h"

void sim_vfs_use(struct random *);

#endif
