#include "actors/reader/block_cache.h"

#include "actors/reader/content.h"
#include "backends/shorthand.h"
#include "base/hex.h"
#include "base/memory.h"
#include "conf/conf.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* The mode of a block in the store. */
enum { UNVERIFIED_MODE = 0600, VERIFIED_MODE = 0400 };

enum { BLOCK_PATH_BYTES = 128 };

extern const struct backend_kind backend_memory;

struct backend *
block_cache_open(const struct conf_backend *backup)
{
    const struct backend_args args = { .name = backup->name,
        .place = backup->place,
        .max_bytes = backup->max_bytes,
        .generation = conf_generation(backup) };
    struct backend *self;
    struct report ignored;

    backend_memory.open(&self, &args, &ignored);
    return self;
}

void
block_cache_close(struct backend **self)
{
    backend_memory.close(self);
}

static const char *
block_path(const struct file *file, uint64_t index, char path[BLOCK_PATH_BYTES])
{
    char hash[2 * CONTENT_HASH_BYTES + 1];

    hex_write(hash, file->recorded.hash, CONTENT_HASH_BYTES);
    snprintf(path, BLOCK_PATH_BYTES, "/" INTERNAL_PREFIX "-cache/%s-%" PRIu64 "-%" PRIu64, hash,
        file->position, index);
    return path;
}

static uint64_t
block_count(const struct file *file)
{
    return howmany(file->entry.size, CHUNK_BYTES);
}

bool
block_cache_read(struct backend *self, const struct file *file, bool only_verified,
    struct reading *reading)
{
    size_t got = 0;

    while (got < reading->length && reading->offset + got < file->entry.size) {
        const uint64_t offset = reading->offset + got;
        char path[BLOCK_PATH_BYTES];
        struct reading part = { .path = block_path(file, offset / CHUNK_BYTES, path),
            .offset = offset % CHUNK_BYTES,
            .into = (char *) reading->into + got,
            .length = reading->length - got };
        struct report ignored;

        if (backend_read(&backend_memory, self, &part, &ignored) != DONE || part.got == 0)
            return false;
        if (only_verified && part.entry.mode != VERIFIED_MODE)
            return false;
        got += part.got;
    }
    reading->got = got;
    reading->entry = file->entry;
    return true;
}

static bool
has_block(struct backend *self, const struct file *file, uint64_t index)
{
    char path[BLOCK_PATH_BYTES];
    struct report ignored;
    struct entry entry;

    block_path(file, index, path);
    return backend_lookup(&backend_memory, self, path, &entry, &ignored) == DONE;
}

/* Return true if no block is missing. During a download, the first lookup already fails. */
static bool
has_all_blocks(struct backend *self, const struct file *file)
{
    for (uint64_t count = block_count(file); count > 0; count--)
        if (!has_block(self, file, count - 1))
            return false;
    return true;
}

static void
change_blocks(struct backend *self, const struct file *file, struct change change)
{
    char path[BLOCK_PATH_BYTES];
    struct report ignored;

    for (uint64_t index = 0; index < block_count(file); index++) {
        change.path = block_path(file, index, path);
        backend_change(&backend_memory, self, &change, NULL, &ignored);
    }
}

/* Compare the blocks with the hash. False: they differ. An eviction ends the comparison. */
static bool
verify_blocks(struct backend *self, struct fiber *fiber, const struct file *file)
{
    struct content_hash *hash = content_hash_new();
    struct reading block = { .length = (size_t) MIN(file->entry.size, CHUNK_BYTES) };
    bool is_right, is_wrong;

    block.into = memory_resize(NULL, block.length);
    while (block_cache_read(self, file, false, &block) && !fiber_is_cancelled(fiber)) {
        content_hash_add(hash, block.into, block.got);
        block.offset += block.got;
        if (block.offset == file->entry.size)
            break;
        fiber_pause(fiber);
    }
    is_right = content_hash_is(hash, file->recorded.hash);
    is_wrong = !is_right && block.offset == file->entry.size;
    if (is_right)
        change_blocks(self, file, (struct change){ .kind = CHMOD, .mode = VERIFIED_MODE });
    if (is_wrong)
        change_blocks(self, file, (struct change){ .kind = REMOVE });
    content_hash_free(&hash);
    free(block.into);
    return !is_wrong;
}

bool
block_cache_add(struct backend *self, struct fiber *fiber, const struct file *file, uint64_t index,
    struct view block)
{
    char path[BLOCK_PATH_BYTES];
    const struct change put = { .kind = PUT,
        .path = block_path(file, index, path),
        .size = block.length,
        .mode = UNVERIFIED_MODE };
    struct report ignored;

    if (has_block(self, file, index))
        return true;
    backend_change(&backend_memory, self, &put, block.at, &ignored);
    return !has_all_blocks(self, file) || verify_blocks(self, fiber, file);
}
