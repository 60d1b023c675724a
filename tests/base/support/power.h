#ifndef TESTS_BASE_SUPPORT_POWER_H
#define TESTS_BASE_SUPPORT_POWER_H

/*
 * power - a disk in memory whose power can be cut.
 *
 * The disk has one directory of small files, in two states: the visible state and the durable
 * state. A write is durable only after a sync of its file, a name only after a sync of the
 * directory. At a power cut, every unsynced block of 512 bytes and every unsynced change of a name
 * survives or is lost at random. A failed sync discards the dirty blocks and marks them clean, as
 * Linux does: a later sync succeeds without writing these blocks.
 */

#include "base/disk.h"

#include <stdbool.h>
#include <stdint.h>

enum { POWER_DIRECTORY = 999, POWER_FILE_BYTES_MAX = 16 << 10 };

extern const struct disk disk_power;

void power_new(uint64_t seed); /* an empty disk */
/* After `calls` more calls that change the disk, every call fails. */
void power_off_after(unsigned calls);
bool power_is_off(void);
void power_failing_syncs(unsigned one_in); /* 0: none */

void power_restart_process(void); /* kill -9: the visible state stays */
void power_restart_machine(void); /* a power cut */

uint64_t power_random(uint64_t below);

#endif
