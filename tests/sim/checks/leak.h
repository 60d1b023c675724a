#ifndef TESTS_SIM_CHECKS_LEAK_H
#define TESTS_SIM_CHECKS_LEAK_H

/*
 * leak - checks that no plain text of clients reaches a disk that must be encrypted.
 *
 * The check covers every write: to files, journals, catalogs and their temporary files.
 */

#include "base/disk.h"
#include "base/view.h"

/* Check bytes that are stored in place number `place`. The run ends if they are not encrypted. */
void leak_check(unsigned place, const char *path, struct view bytes);

/* Return the simulated disks, with a check of every write. */
const struct disk *leak_disk(void);

#endif
