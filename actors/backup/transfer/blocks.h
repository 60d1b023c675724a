#ifndef ACTORS_BACKUP_TRANSFER_BLOCKS_H
#define ACTORS_BACKUP_TRANSFER_BLOCKS_H
/*
 * blocks - a bitmap that selects blocks of a file, so that a backup can fetch only those that have
 * changed (delta.h). The backup sends it in the field `blocks` of a PULL, and the reader follows
 * it.
 *
 * Bit i, counted from the lowest bit of the first byte, selects the block that begins at
 * offset + i * BLOCKS_BYTES. The last block of a file may be short, and later bits mean nothing.
 */
#include "base/bytes.h"

#include <stdint.h>

enum { BLOCKS_BYTES = 64 << 10, BLOCKS_HASH_BYTES = 8, BLOCKS_MAX = 256 };

struct blocks {
    struct view bits; /* at most BLOCKS_MAX */
    uint64_t offset;  /* at most `file_bytes` */
    uint64_t file_bytes;
};

uint64_t blocks_limit(const struct blocks *); /* of the part of the file that has bits */
/*
 * These two take an offset in the file, before blocks_limit(). A run is a sequence of blocks that
 * are all selected, or all left out.
 */
bool blocks_select(const struct blocks *, uint64_t at);
uint64_t blocks_run_end(const struct blocks *, uint64_t at);
/* Count the bytes of the selected blocks, or of their hashes. */
uint64_t blocks_answer_bytes(const struct blocks *, bool wants_hashes);
/* Append the hash of each block of the bytes. */
void blocks_hash(struct view, struct bytes *hashes);

#endif
