#ifndef ACTORS_READER_BLOCK_CACHE_H
#define ACTORS_READER_BLOCK_CACHE_H

/*
 * block_cache - the blocks of recently read files, in the store of a memory backup.
 *
 *     /.knarr-cache/HASH-POSITION-INDEX      CHUNK_BYTES of the content, or its rest
 *
 * The name of a block has the hash and the position of the file's row. Every change gives the row
 * a new position, so no read finds a block of another version, and nothing needs an invalidation.
 * The store evicts the least recently used blocks, together with the files that the backup
 * receives. The journal knows nothing of blocks, so a block never counts as a copy.
 *
 * A block has passed the checks of its source. As soon as all blocks of a file are present, the
 * cache also compares them with the hash. The blocks are then verified, or are dropped.
 */

#include "actors/catalog/files.h"

struct conf_backend;

struct backend *block_cache_open(const struct conf_backend *);
void block_cache_close(struct backend **);

/* Read the range from the blocks of a file with a known hash. False: a block is missing. */
bool block_cache_read(struct backend *, const struct file *, bool only_verified, struct reading *);

/*
 * Add a whole block, if the store has space. The job may pause. False: the blocks of the file do
 * not have the recorded hash, and are dropped.
 */
bool block_cache_add(struct backend *, struct fiber *, const struct file *, uint64_t index,
    struct view block);

#endif
