/* block_cache_test - which blocks a cache keeps, and which reads they answer. */

#include "actors/reader/block_cache.h"

#include "actors/reader/content.h"
#include "conf/conf.h"
#include "tests/check.h"

enum { REST_BYTES = 100, SMALL_BYTES = 1000 };

static char content[CHUNK_BYTES + REST_BYTES];
static const struct view first = { content, CHUNK_BYTES },
                         rest = { content + CHUNK_BYTES, REST_BYTES };

static struct backend *
open_cache(uint64_t serial, uint64_t max_bytes)
{
    char name[] = "cache";

    return block_cache_open(&(struct conf_backend){ .name = name,
        .place = name,
        .serial = serial,
        .max_bytes = max_bytes });
}

static struct file
file_of(uint64_t position, size_t size)
{
    struct file file = { .entry.size = size, .position = position };

    for (size_t i = 0; i < size; i++)
        content[i] = (char) (i % 127);
    content_hash_of((struct view){ content, size }, file.recorded.hash);
    return file;
}

static bool
answers(struct backend *cache, const struct file *file, uint64_t offset, bool only_verified)
{
    char got[8];
    struct reading reading = { .offset = offset, .into = got, .length = sizeof got };

    if (!block_cache_read(cache, file, only_verified, &reading))
        return false;
    check(reading.got == sizeof got && memcmp(got, content + offset, sizeof got) == 0);
    return true;
}

static void
blocks_are_verified_when_the_file_is_complete(void)
{
    struct backend *cache = open_cache(0, 0);
    const struct file file = file_of(1, sizeof content);

    check(block_cache_add(cache, NULL, &file, 1, rest));
    check(answers(cache, &file, CHUNK_BYTES, false) && !answers(cache, &file, CHUNK_BYTES, true));
    check(!answers(cache, &file, CHUNK_BYTES - 3, false));
    check(block_cache_add(cache, NULL, &file, 0, first));
    check(answers(cache, &file, CHUNK_BYTES - 3, true));
    block_cache_close(&cache);
}

static void
blocks_with_another_hash_are_dropped(void)
{
    struct backend *cache = open_cache(0, 0);
    const struct file file = file_of(1, sizeof content);

    content[50] ^= 1;
    check(block_cache_add(cache, NULL, &file, 0, first));
    check(!block_cache_add(cache, NULL, &file, 1, rest));
    check(!answers(cache, &file, 0, false) && !answers(cache, &file, CHUNK_BYTES, false));
    block_cache_close(&cache);
}

static void
a_block_belongs_to_one_row_and_one_backup(void)
{
    struct backend *cache = open_cache(0, 0), *successor = open_cache(BACKUPS_MAX, 0);
    const struct file file = file_of(1, SMALL_BYTES), later = file_of(2, SMALL_BYTES),
                      other = file_of(1, SMALL_BYTES - 1);

    check(block_cache_add(cache, NULL, &file, 0, (struct view){ content, SMALL_BYTES }));
    check(answers(cache, &file, 0, true) && !answers(successor, &file, 0, false));
    check(!answers(cache, &later, 0, false) && !answers(cache, &other, 0, false));
    block_cache_close(&cache);
    block_cache_close(&successor);
}

static void
the_least_recently_used_block_leaves(void)
{
    struct backend *cache = open_cache(0, 3 * SMALL_BYTES);
    struct file files[3];

    for (size_t i = 0; i < 3; i++) {
        files[i] = file_of(i, SMALL_BYTES);
        check(block_cache_add(cache, NULL, &files[i], 0, (struct view){ content, SMALL_BYTES }));
        check(answers(cache, &files[0], 0, true));
    }
    check(!answers(cache, &files[1], 0, false) && answers(cache, &files[2], 0, true));
    block_cache_close(&cache);
}

static const struct test tests[] = {
    { "blocks are verified when the file is complete",
        blocks_are_verified_when_the_file_is_complete },
    { "blocks with another hash are dropped", blocks_with_another_hash_are_dropped },
    { "a block belongs to one row and one backup", a_block_belongs_to_one_row_and_one_backup },
    { "the least recently used block leaves", the_least_recently_used_block_leaves },
};

TEST_MAIN(tests)
