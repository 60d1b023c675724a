/*
 * s3_blocks - verifies a piece of an object. No service reports the hash of a piece. So an object
 * has the hashes of its blocks in the metadata, and every response includes the hashes:
 *
 *     x-amz-meta-knarr-blocks: 0123abcd4567cdef...     eight digits for each 256 KiB
 *                              beside                  hashes in another object (s3_sidecar.c)
 *
 * A hash is the first eight digits of the block's XXH3 (64 bits). The last block may be shorter. A
 * read of some bytes of a block fetches the whole block. An object of one block needs no hashes:
 * every read fetches the whole object, which s3_whole.c verifies. Swift accepts at most 32
 * hashes in a header line.
 */
#include "backends/s3/s3_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

/* ---- hashing uploads ------------------------------------------------------------------------ */

struct blocks {
    XXH3_state_t *last;
    size_t at; /* bytes in the last block */
    struct bytes hashes;
};

static void
print_hash(XXH64_hash_t hash, char text[S3_BLOCK_DIGITS + 1])
{
    snprintf(text, S3_BLOCK_DIGITS + 1, "%08" PRIx32, (uint32_t) (hash >> 32));
}

static struct blocks *
blocks_new(void)
{
    struct blocks *self = memory_new(sizeof *self);

    self->last = XXH3_createState();
    if (!self->last)
        memory_exhausted();
    XXH3_64bits_reset(self->last);
    return self;
}

void
blocks_free(struct blocks **blocks)
{
    struct blocks *self = *blocks;

    *blocks = NULL;
    if (!self)
        return;
    XXH3_freeState(self->last);
    bytes_free(&self->hashes);
    free(self);
}

/* Store the block's hash. One hash beyond the limit marks an object with too many blocks. */
static void
end_block(struct blocks *self)
{
    char text[S3_BLOCK_DIGITS + 1];

    print_hash(XXH3_64bits_digest(self->last), text);
    if (self->hashes.length <= S3_BLOCKS_MAX * S3_BLOCK_DIGITS)
        bytes_add(&self->hashes, view_of(text));
    XXH3_64bits_reset(self->last);
    self->at = 0;
}

void
blocks_add(struct blocks **blocks, struct view bytes)
{
    struct blocks *self = *blocks ? *blocks : blocks_new();

    *blocks = self;
    while (bytes.length > 0) {
        const size_t left = S3_BLOCK_BYTES - self->at;
        const size_t taken = left < bytes.length ? left : bytes.length;

        XXH3_64bits_update(self->last, bytes.at, taken);
        self->at += taken;
        bytes = (struct view){ bytes.at + taken, bytes.length - taken };
        if (taken == left)
            end_block(self);
    }
}

struct view
blocks_end(struct blocks *self)
{
    if (self->at > 0)
        end_block(self);
    if (self->hashes.length > S3_BLOCKS_MAX * S3_BLOCK_DIGITS)
        return view_of("");
    return (struct view){ self->hashes.at, self->hashes.length };
}

void
blocks_describe(struct s3_request *request)
{
    struct blocks *blocks = NULL;
    struct view hashes;

    if (request->body.length > S3_LABEL_MAX) {
        s3_request_header(request, S3_BLOCKS_LABEL, S3_BLOCKS_IN_SIDECAR);
    } else if (request->body.length > S3_BLOCK_BYTES) {
        blocks_add(&blocks, request->body);
        hashes = blocks_end(blocks);
        s3_request_header(request, S3_BLOCKS_LABEL, "%.*s", (int) hashes.length, hashes.at);
        blocks_free(&blocks);
    }
}

/* ---- verifying downloads -------------------------------------------------------------------- */

static bool
is_border(uint64_t offset, uint64_t size)
{
    return offset % S3_BLOCK_BYTES == 0 || offset == size;
}

static bool
are_all(const char *hashes, uint64_t size)
{
    const uint64_t blocks = size / S3_BLOCK_BYTES + (size % S3_BLOCK_BYTES > 0);
    const size_t length = hashes ? strlen(hashes) : 0;

    return hashes && length / S3_BLOCK_DIGITS == blocks && length % S3_BLOCK_DIGITS == 0;
}

static bool
are_same(const char *hashes, struct view bytes)
{
    char text[S3_BLOCK_DIGITS + 1];

    for (size_t at = 0; at < bytes.length; at += S3_BLOCK_BYTES, hashes += S3_BLOCK_DIGITS) {
        const size_t left = bytes.length - at;

        print_hash(XXH3_64bits(bytes.at + at, left < S3_BLOCK_BYTES ? left : S3_BLOCK_BYTES), text);
        if (memcmp(hashes, text, S3_BLOCK_DIGITS) != 0)
            return false;
    }
    return true;
}

static bool
are_whole(uint64_t size, uint64_t offset, struct view bytes)
{
    return bytes.length > 0 && is_border(offset, size) && is_border(offset + bytes.length, size);
}

enum piece_check
blocks_verify(struct job *job, const struct s3_request *request, uint64_t size, uint64_t offset,
    struct view bytes)
{
    const char *hashes = http_header(&request->http, S3_BLOCKS_LABEL);

    if (!are_whole(size, offset, bytes))
        return PIECE_UNCHECKED;
    if (hashes && strcmp(hashes, S3_BLOCKS_IN_SIDECAR) == 0)
        hashes = sidecar_read(job, request->key, http_header(&request->http, "ETag"), size);
    if (!are_all(hashes, size))
        return PIECE_UNCHECKED;
    return are_same(hashes + offset / S3_BLOCK_BYTES * S3_BLOCK_DIGITS, bytes) ? PIECE_INTACT
                                                                               : PIECE_DAMAGED;
}
