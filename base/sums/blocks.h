#ifndef BASE_SUMS_BLOCKS_H
#define BASE_SUMS_BLOCKS_H

/*
 * blocks - the hash of each block of a large file, so that a read need not hash a whole range
 * (base/sums/sums.h) to check one block.
 *
 * The hashes would not fit into an extended attribute, so they are in a *table*: a file in
 * BLOCKS_DIRECTORY, with 4 little-endian bytes for each block. Its name is the number of the file's
 * inode in hexadecimal, which renames, links and appends leave as it is.
 *
 * A table is only a hint. A reader believes the hashes of a range if and only if they add up to the
 * sum in the file's record, and otherwise reads the whole range. So a table is never synced, and may
 * be missing, torn, outdated, or that of another file. No function here can fail.
 */

#include "base/names/path.h"

#include <stddef.h>
#include <stdint.h>

#define BLOCKS_DIRECTORY INTERNAL_PREFIX "-blocks" /* in the root of a place */

/* Up to this size, a range has at most four blocks, and a table would not pay. */
constexpr uint64_t BLOCKS_FILE_BYTES = 50 << 20;

/* Some consecutive hashes of one table. */
struct blocks {
    int root; /* of the place */
    uint64_t inode;
    uint64_t first; /* the number of a block */
    size_t count;
};

/* False: the table lacks these hashes. */
[[nodiscard]] bool blocks_load(struct blocks, uint32_t *hashes);
void blocks_store(struct blocks, const uint32_t *hashes);

/*
 * Call before a name is removed or replaced. If it is the last name of a large file, the table goes.
 * Keeps errno.
 */
void blocks_release(int root, int dir, const char *name);

#endif
