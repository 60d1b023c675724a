#ifndef BACKENDS_PLACE_SPOOL_H
#define BACKENDS_PLACE_SPOOL_H

/*
 * spool - holds a far copy between its verification and its delivery, so that it is downloaded once.
 *
 * A spool is a file without a name in the temporary directory, encrypted with a key that exists only
 * in memory. It is a mere cache: after any failure it is gone, and the caller reads the copy again.
 */

#include <stddef.h>
#include <stdint.h>

struct spool;

/* Close a spool after so long without a read, because a client does not say that it has given up. */
enum { SPOOL_IDLE_MS = 60000 };

/* Returns nullptr if the file would take more than half of the free space, or cannot be made. */
struct spool *spool_open(uint64_t size);
void spool_close(struct spool **);

/* These two accept a closed spool, and close one that fails. A failed read leaves `into` as it is. */
void spool_write(struct spool **, uint64_t offset, const void *bytes, size_t length);
bool spool_read(struct spool **, uint64_t offset, void *into, size_t length);

#endif
