#ifndef ACTORS_ENCRYPTION_SPOOL_H
#define ACTORS_ENCRYPTION_SPOOL_H

/*
 * spool - holds a far copy between its verification and its delivery, so that it is downloaded once.
 *
 * A spool is a file without a name in the temporary directory, encrypted with a key that exists only
 * in memory. It is a mere cache: after any failure it is gone, and the caller reads the copy again.
 */

#include <stddef.h>
#include <stdint.h>

struct spool;

/* Returns nullptr if the file would take more than half of the free space, or cannot be made. */
struct spool *spool_open(uint64_t size);
void spool_close(struct spool **);

/* These two accept a closed spool, and close one that fails. A write destroys the caller's bytes. */
void spool_write(struct spool **, uint64_t offset, void *bytes, size_t length);
bool spool_read(struct spool **, uint64_t offset, void *into, size_t length);

#endif
