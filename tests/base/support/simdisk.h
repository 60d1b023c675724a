#ifndef TESTS_BASE_SUPPORT_SIMDISK_H
#define TESTS_BASE_SUPPORT_SIMDISK_H

/*
 * simdisk - a small file system in memory, and every possible state after a power cut.
 *
 * simdisk keeps the visible state, the durable state, and the list of unsynced changes between the
 * two. Each change is as small as on the weakest disk:
 *
 *     block   512 bytes of a file          durable after datasync or sync of the file
 *     size    of a file                    likewise
 *     mode    of a file or directory       after sync of the file or directory
 *     name    made, linked, removed or     after sync of its directory; for a rename,
 *             renamed; atomic                of either directory
 *
 * syncfs makes all changes durable. Any subset of the unsynced changes may be on the disk, in their
 * original order. The exception: no file system reuses a name while a directory still has the name,
 * or gives a directory two names.
 *
 *     saved = sim_save();
 *     for (kept = 0; kept >> sim_pending() == 0; kept++, sim_back(saved))
 *         if (sim_cut(kept))
 *             check the replay
 */

#include "base/disk.h"

#include <stdbool.h>
#include <stdint.h>

struct sim;

extern const struct disk disk_sim;

void sim_new(void); /* an empty disk without open files */
unsigned sim_pending(void);
void sim_before_sync(void (*run)(void)); /* at every sync while changes are pending; NULL: none */

struct sim *sim_save(void); /* the whole state, with open files; the caller frees the result */
void sim_back(const struct sim *);

/*
 * Cut the power. The bits of `kept` select the pending changes that survive. False if no disk can
 * leave this subset.
 */
bool sim_cut(uint64_t kept);

/* A hash of the visible state, independent of the disk's history. */
uint64_t sim_looks(void);

/* Many cuts leave equal states. True if no cut since sim_forget() has left the current state. */
bool sim_is_new(void);
void sim_forget(void);

#endif
