#ifndef TESTS_SIM_CHECKS_CACHE_H
#define TESTS_SIM_CHECKS_CACHE_H

/*
 * cache - the content of a backup in the server's memory. Empty after the server ends.
 */

#include "base/bytes.h"
#include "tests/history/snapshot.h"

/* Like sim_disk_snapshot() and sim_disk_read() for a backup on a disk. */
void cache_snapshot(struct snapshot *, unsigned backup);
bool cache_read(unsigned backup, const char *path, struct bytes *content);

#endif
