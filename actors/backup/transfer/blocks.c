#include "actors/backup/transfer/blocks.h"

#include <sys/param.h>
#include <xxhash.h>

uint64_t
blocks_limit(const struct blocks *self)
{
    const uint64_t covered = (uint64_t) self->bits.length * 8 * BLOCKS_BYTES;

    return self->offset + MIN(covered, self->file_bytes - self->offset);
}

bool
blocks_select(const struct blocks *self, uint64_t at)
{
    const uint64_t bit = (at - self->offset) / BLOCKS_BYTES;

    return (uint8_t) self->bits.at[bit / 8] >> bit % 8 & 1;
}

uint64_t
blocks_run_end(const struct blocks *self, uint64_t at)
{
    const uint64_t limit = blocks_limit(self);
    uint64_t end = at - (at - self->offset) % BLOCKS_BYTES;

    while (end < limit && blocks_select(self, end) == blocks_select(self, at))
        end += MIN(limit - end, BLOCKS_BYTES);
    return end;
}

uint64_t
blocks_answer_bytes(const struct blocks *self, bool wants_hashes)
{
    const uint64_t limit = blocks_limit(self);
    uint64_t bytes = 0;

    for (uint64_t at = self->offset, length; at < limit; at += length) {
        length = MIN(limit - at, BLOCKS_BYTES);
        if (blocks_select(self, at))
            bytes += wants_hashes ? BLOCKS_HASH_BYTES : length;
    }
    return bytes;
}

void
blocks_hash(struct view bytes, struct bytes *hashes)
{
    for (size_t at = 0; at < bytes.length; at += BLOCKS_BYTES) {
        XXH64_canonical_t hash;

        XXH64_canonicalFromHash(&hash,
            XXH3_64bits(bytes.at + at, MIN(bytes.length - at, BLOCKS_BYTES)));
        bytes_add(hashes, (struct view){ (const char *) hash.digest, BLOCKS_HASH_BYTES });
    }
}
