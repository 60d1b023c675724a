#include "base/sums/sums.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/sums/blocks.h"
#include "base/sums/little.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* Replaces the XXH3 functions with faster ones for this processor. The hashes stay the same. */
#ifdef HAS_XXH_DISPATCH
#include <xxh_x86dispatch.h>
#endif

enum {
    FORMAT = 1,
    HEADER_BYTES = 20,
    RECORD_BYTES = HEADER_BYTES + 4 * SUMS_MAX,
    BLOCK_BYTES = SUMS_BLOCK_BYTES,
    SHIFT_MIN = 16, /* a range of one block */
    SHIFT_MAX = 27,
    BLOCKS_MAX = 1 << (SHIFT_MAX - SHIFT_MIN), /* of a range */
    SCANS_MAX = 1024,                          /* in memory; each has at most 8 KiB */
    WRONG_MS = 5000,                           /* until a damaged range is read again */
};

static uint64_t
least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint32_t
hash_block(const void *bytes, size_t length, uint64_t offset)
{
    return (uint32_t) XXH3_64bits_withSeed(bytes, length, offset);
}

static uint64_t
range_count(uint64_t size, unsigned shift)
{
    return size == 0 ? 0 : ((size - 1) >> shift) + 1;
}

/* ---- the record -------------------------------------------------------------------------- */

static bool
read_packed(struct sums *sums, int fd, uint64_t mtime_ns)
{
    struct packed_sum packed;

    if (!packed_read_sum(fd, &packed) || packed.mtime_ns != mtime_ns || packed.size > BLOCK_BYTES)
        return false;
    sums->shift = SHIFT_MIN;
    sums->size = packed.size;
    sums->of[0] = packed.sum;
    return true;
}

/* Read the record. False, and `sums` is unchanged, unless the record has this time. */
static bool
read_record(struct sums *sums, int fd, uint64_t mtime_ns)
{
    uint8_t record[RECORD_BYTES];
    const ssize_t length = disk->getxattr(fd, SUMS_XATTR, record, sizeof record);
    const bool has_header = length >= HEADER_BYTES && record[0] == FORMAT &&
        record[1] >= SHIFT_MIN && record[1] <= SHIFT_MAX;
    uint64_t size, count;

    if (length < 0 && errno == ENODATA)
        return read_packed(sums, fd, mtime_ns);
    if (!has_header || little_get(record + 12, 8) != mtime_ns)
        return false;
    size = little_get(record + 4, 8);
    count = range_count(size, record[1]);
    if ((uint64_t) length != HEADER_BYTES + 4 * count)
        return false;
    sums->shift = record[1];
    sums->size = size;
    for (size_t i = 0; i < count; i++)
        sums->of[i] = (uint32_t) little_get(record + HEADER_BYTES + 4 * i, 4);
    return true;
}

/*
 * Return true if the file is shorter than its record. An append that keeps the time may have stored
 * a larger size since `found`.
 */
static bool
is_cut(const struct sums *sums, int fd, const struct stat *found)
{
    struct stat now;

    return sums->size > (uint64_t) found->st_size && disk->stat(fd, &now) == 0 &&
        now.st_size == found->st_size;
}

bool
sums_load(struct sums *sums, int fd, const struct stat *found)
{
    const uint64_t identity[] = { found->st_dev, found->st_ino, disk_ns(&found->st_mtim) };

    if (!read_record(sums, fd, disk_ns(&found->st_mtim)) ||
        (sums->size != (uint64_t) found->st_size && !is_cut(sums, fd, found))) {
        sums->shift = 0;
        return false;
    }
    sums->identity = XXH3_64bits(identity, sizeof identity);
    sums->inode = found->st_ino;
    return true;
}

bool
sums_are_complete(const struct sums *sums)
{
    if (sums->shift == 0)
        return false;
    for (uint64_t i = 0; i < range_count(sums->size, sums->shift); i++)
        if (sums->of[i] == 0)
            return false;
    return true;
}

int
sums_store(const struct sums *sums, int fd)
{
    uint8_t record[RECORD_BYTES];
    struct stat found;
    size_t count;

    if (sums->shift == 0 || sums->size == 0 || disk->stat(fd, &found) != 0)
        return 0;
    count = (size_t) range_count(sums->size, sums->shift);
    little_put(record, FORMAT | sums->shift << 8, 4);
    little_put(record + 4, sums->size, 8);
    little_put(record + 12, disk_ns(&found.st_mtim), 8);
    for (size_t i = 0; i < count; i++)
        little_put(record + HEADER_BYTES + 4 * i, sums->of[i], 4);
    return disk_write_xattr(fd, SUMS_XATTR, record, HEADER_BYTES + 4 * count) < 0 ? -1 : 0;
}

size_t
sums_pack(const struct sums *sums, int fd, struct view text, char value[PACKED_BYTES])
{
    struct packed_sum packed = { 0, 0, 0 };
    struct stat found;

    if (text.length == 0 || sums->size > BLOCK_BYTES || disk->stat(fd, &found) != 0)
        return 0;
    if (sums->shift > 0)
        packed = (struct packed_sum){ sums->size, disk_ns(&found.st_mtim), sums->of[0] };
    return packed_encode(value, &packed, text);
}

int
sums_unpack(int fd)
{
    struct stat found;
    struct sums sums;

    return packed_read_sum(fd, &(struct packed_sum){ 0 }) && disk->stat(fd, &found) == 0 &&
            sums_load(&sums, fd, &found)
        ? sums_store(&sums, fd)
        : 0;
}

int
sums_drop(int fd)
{
    uint8_t record[RECORD_BYTES];
    const ssize_t length = disk->getxattr(fd, SUMS_XATTR, record, sizeof record);

    if (length == 0 || (length < 0 && !packed_read_sum(fd, &(struct packed_sum){ 0 })))
        return 0;
    if (disk_write_xattr(fd, SUMS_XATTR, "", 0) < 0)
        return -1;
    return disk->getxattr(fd, SUMS_XATTR, record, sizeof record) == 0 ? 1 : -1;
}

/* ---- scans ------------------------------------------------------------------------------- */

/*
 * A read of a part of a range takes the hashes of its blocks from the table, or else scans the whole
 * range. If their sum is right, the hashes are right, too. The process remembers these hashes, and later reads compare each block
 * with its hash. So a range is scanned once, and later damage is still found.
 */
struct scan {
    uint64_t key;
    uint64_t wrong_until_ms; /* 0: the sum is right */
    uint32_t hashes[];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct scan *scans[SCANS_MAX];

/* The part of one read that lies in one range. */
struct part {
    const struct sums_source *source;
    uint64_t identity, number; /* of the file and of the range */
    uint64_t begin, end;       /* of the range */
    uint32_t sum;
    const uint64_t *inode; /* NULL: the file has no table */
    char *into;
    uint64_t from, to; /* the wanted bytes */
    char *scratch;     /* for a block, or NULL */
};

static int
fail(int error)
{
    errno = error;
    return -1;
}

static ssize_t
read_source(const struct sums_source *source, void *into, size_t bytes, uint64_t offset)
{
    return source->read(source->fd, into, bytes, (off_t) (source->start + offset));
}

/* Read a whole block, and store its wanted bytes. Returns 0, or -1 with errno. */
static int
read_block(struct part *part, uint64_t offset, uint32_t *hash)
{
    const uint64_t end = least(offset + BLOCK_BYTES, part->end);
    const uint64_t from = offset > part->from ? offset : part->from, to = least(end, part->to);
    const size_t length = (size_t) (end - offset);
    const bool is_wanted = from == offset && to == end;
    char *bytes;
    ssize_t got;

    if (!is_wanted && !part->scratch)
        part->scratch = memory_resize(NULL, BLOCK_BYTES);
    bytes = is_wanted ? part->into + (offset - part->from) : part->scratch;
    got = read_source(part->source, bytes, length, offset);
    if (got != (ssize_t) length)
        return got < 0 ? -1 : fail(EBADMSG);
    *hash = hash_block(bytes, length, offset);
    if (!is_wanted && from < to)
        memcpy(part->into + (from - part->from), bytes + (from - offset), (size_t) (to - from));
    return 0;
}

static size_t
hashes_bytes(const struct part *part)
{
    return (size_t) range_count(part->end - part->begin, SHIFT_MIN) * sizeof(uint32_t);
}

static uint64_t
key_of(const struct part *part)
{
    const uint64_t all[] = { part->identity, part->begin, part->end, part->sum };

    return XXH3_64bits(all, sizeof all);
}

static struct scan **
slot_of(const struct part *part)
{
    return &scans[(part->identity + part->number) % SCANS_MAX];
}

static void
cache_scan(const struct part *part, const uint32_t *hashes, bool is_right)
{
    struct scan *scan = memory_new(sizeof *scan + hashes_bytes(part));

    scan->key = key_of(part);
    scan->wrong_until_ms = is_right ? 0 : clock_ms() + WRONG_MS;
    if (is_right)
        memcpy(scan->hashes, hashes, hashes_bytes(part));
    pthread_mutex_lock(&mutex);
    free(*slot_of(part));
    *slot_of(part) = scan;
    pthread_mutex_unlock(&mutex);
}

enum scan_result { NOT_SCANNED, WAS_RIGHT, WAS_WRONG };

static enum scan_result
find_scan(const struct part *part, uint32_t *hashes)
{
    enum scan_result cached = NOT_SCANNED;
    const struct scan *scan;

    pthread_mutex_lock(&mutex);
    scan = *slot_of(part);
    if (scan && scan->key == key_of(part) && scan->wrong_until_ms == 0) {
        memcpy(hashes, scan->hashes, hashes_bytes(part));
        cached = WAS_RIGHT;
    } else if (scan && scan->key == key_of(part) && clock_ms() < scan->wrong_until_ms) {
        cached = WAS_WRONG;
    }
    pthread_mutex_unlock(&mutex);
    return cached;
}

/* ---- reading ----------------------------------------------------------------------------- */

static struct blocks
blocks_of(const struct part *part)
{
    return (struct blocks){ *part->source->root, *part->inode, part->begin / BLOCK_BYTES,
        hashes_bytes(part) / sizeof(uint32_t) };
}

/* Get the hashes of the range from the table. False: they are missing or wrong. */
static bool
load_hashes(const struct part *part, uint32_t *hashes)
{
    uint32_t sum = 0;

    if (!part->inode || !blocks_load(blocks_of(part), hashes))
        return false;
    for (size_t i = 0; i < blocks_of(part).count; i++)
        sum += hashes[i];
    return sum == part->sum;
}

static void
mend_table(const struct part *part, const uint32_t *hashes)
{
    uint32_t stored[BLOCKS_MAX];

    if (part->inode && part->source->mends_table && !load_hashes(part, stored))
        blocks_store(blocks_of(part), hashes);
}

/* Read the whole range. `hashes` gets the hash of each block. */
static int
scan_range(struct part *part, uint32_t *hashes)
{
    uint32_t sum = 0;

    for (uint64_t at = part->begin; at < part->end; at += BLOCK_BYTES) {
        if (read_block(part, at, hashes) != 0)
            return -1;
        sum += *hashes++;
    }
    return sum == part->sum ? 0 : fail(EBADMSG);
}

static int
compare_blocks(struct part *part, const uint32_t *hashes)
{
    uint32_t hash;

    for (uint64_t at = part->from - part->from % BLOCK_BYTES; at < part->to; at += BLOCK_BYTES) {
        if (read_block(part, at, &hash) != 0)
            return -1;
        if (hash != hashes[(at - part->begin) / BLOCK_BYTES])
            return fail(EBADMSG);
    }
    return 0;
}

/* After success, `hashes` has the right hashes of the whole range. */
static int
read_part(struct part *part, uint32_t *hashes)
{
    enum scan_result cached;
    int error;

    if (part->from - part->begin < BLOCK_BYTES &&
        (part->to - 1) / BLOCK_BYTES == (part->end - 1) / BLOCK_BYTES) /* touches every block */
        return scan_range(part, hashes);
    cached = find_scan(part, hashes);
    if (cached == WAS_RIGHT)
        return compare_blocks(part, hashes);
    if (cached == WAS_WRONG || part->source->is_bounded)
        return fail(cached == WAS_WRONG ? EBADMSG : EAGAIN);
    if (load_hashes(part, hashes)) {
        cache_scan(part, hashes, true);
        return compare_blocks(part, hashes);
    }
    error = scan_range(part, hashes) == 0 ? 0 : errno;
    if (error == 0 || error == EBADMSG)
        cache_scan(part, hashes, error == 0);
    return error == 0 ? 0 : fail(error);
}

static int
read_unchecked(const struct part *part)
{
    const size_t length = (size_t) (part->to - part->from);
    const ssize_t got = read_source(part->source, part->into, length, part->from);

    return got == (ssize_t) length ? 0 : got < 0 ? -1 : fail(EBADMSG);
}

ssize_t
sums_read(const struct sums *sums, const struct sums_source *source, void *into, size_t bytes,
    uint64_t offset)
{
    struct part part = { .source = source, .to = offset };
    uint32_t hashes[BLOCKS_MAX];
    int result = 0, error;

    if (sums->shift == 0)
        return read_source(source, into, bytes, offset);
    part.identity = sums->identity;
    part.inode = source->root && sums->size > BLOCKS_FILE_BYTES ? &sums->inode : NULL;
    while (result == 0 && part.to < least(offset + bytes, sums->size)) {
        part.from = part.to;
        part.number = part.from >> sums->shift;
        part.begin = part.number << sums->shift;
        part.end = least((part.number + 1) << sums->shift, sums->size);
        part.to = least(part.end, offset + bytes);
        part.sum = sums->of[part.number];
        part.into = (char *) into + (part.from - offset);
        result = part.sum == 0 ? read_unchecked(&part) : read_part(&part, hashes);
        if (result == 0 && part.sum != 0 && part.from == part.begin)
            mend_table(&part, hashes);
    }
    error = errno;
    free(part.scratch);
    return result == 0 ? (ssize_t) (part.to - offset) : fail(error);
}

/* ---- writing ----------------------------------------------------------------------------- */

void
summing_init(struct summing *self)
{
    *self = (struct summing){ .sums.shift = SHIFT_MIN };
}

/* Merge ranges until the byte at `offset` has a range. False: there is no record. */
static bool
cover_offset(struct summing *self, uint64_t offset)
{
    struct sums *sums = &self->sums;

    while (sums->shift > 0 && offset >> sums->shift >= SUMS_MAX) {
        for (size_t i = 0; i < SUMS_MAX; i++) {
            const bool is_used = i < SUMS_MAX / 2;

            sums->of[i] = is_used ? sums->of[2 * i] + sums->of[2 * i + 1] : 0;
            self->is_unknown[i] =
                is_used && (self->is_unknown[2 * i] || self->is_unknown[2 * i + 1]);
        }
        sums->shift = sums->shift < SHIFT_MAX ? sums->shift + 1 : 0;
    }
    return sums->shift > 0;
}

static void
add_hash(struct summing *self, uint64_t offset, uint32_t hash)
{
    if (!cover_offset(self, offset))
        return;
    self->sums.of[offset >> self->sums.shift] += hash;
    if (self->hashes)
        bytes_add(self->hashes, (struct view){ (const char *) &hash, sizeof hash });
}

/* The hash of the bytes of the last block so far. */
static uint32_t
last_hash(const struct summing *self)
{
    return (uint32_t) XXH3_64bits_digest(self->block);
}

/* Hash more bytes. `length` reaches at most the end of the block. */
static void
add_to_block(struct summing *self, const void *bytes, size_t length)
{
    const uint64_t used = self->sums.size % BLOCK_BYTES, offset = self->sums.size - used;

    self->sums.size += length;
    if (length == BLOCK_BYTES) {
        add_hash(self, offset, hash_block(bytes, length, offset));
        return;
    }
    if (!self->block)
        self->block = XXH3_createState();
    if (!self->block)
        memory_exhausted();
    if (used == 0)
        XXH3_64bits_reset_withSeed(self->block, offset);
    XXH3_64bits_update(self->block, bytes, length);
    if (used + length == BLOCK_BYTES)
        add_hash(self, offset, last_hash(self));
}

void
summing_add(struct summing *self, const void *bytes, size_t length)
{
    for (size_t done = 0, more; done < length && self->sums.shift > 0; done += more) {
        more = (size_t) least(length - done, BLOCK_BYTES - self->sums.size % BLOCK_BYTES);
        add_to_block(self, (const char *) bytes + done, more);
    }
}

static void
add_from(struct summing *self, int fd, uint64_t offset, uint64_t end)
{
    char *bytes = memory_resize(NULL, BLOCK_BYTES);

    for (; offset < end && self->sums.shift > 0; offset += BLOCK_BYTES) {
        const size_t length = (size_t) least(end - offset, BLOCK_BYTES);

        if (disk_read_all(fd, bytes, length, (off_t) offset) == (ssize_t) length)
            summing_add(self, bytes, length);
        else
            self->sums.shift = 0;
    }
    free(bytes);
}

void
summing_add_file(struct summing *self, int fd, uint64_t length)
{
    add_from(self, fd, 0, length);
}

static bool
is_range_intact(const struct sums *sums, int fd, uint64_t number)
{
    struct part part = { .source = &(struct sums_source){ fd, disk_read_all, .start = 0 },
        .begin = number << sums->shift,
        .end = least((number + 1) << sums->shift, sums->size),
        .sum = sums->of[number] };
    uint32_t hashes[BLOCKS_MAX];
    const bool is_intact = scan_range(&part, hashes) == 0;

    free(part.scratch);
    return is_intact;
}

/* Forget the sums of all ranges that are not wholly within the first `bytes`. */
static void
cut_record(struct sums *sums, uint64_t bytes)
{
    for (uint64_t i = bytes >> sums->shift; i < SUMS_MAX; i++)
        sums->of[i] = 0;
}

/*
 * Continue the sums of the head. The hash of the incomplete last block is subtracted, as the block
 * is on the disk now. If the block is damaged, the error thus stays in the sum.
 *
 * A record of more than `head` bytes is from before a crash, and the append is being repeated. One
 * range then has both the end of the head and old bytes of the tail. If that range still matches
 * its sum, we sum its head anew. If not, we cannot tell a torn tail from a damaged head, and the
 * range gets no sum.
 */
void
summing_init_after(struct summing *self, int fd, const struct stat *found, uint64_t head)
{
    struct sums *sums = &self->sums;
    bool sums_anew = false;

    summing_init(self);
    if (!read_record(sums, fd, disk_ns(&found->st_mtim)) || sums->size < head)
        summing_init(self);
    if (head > 0 && !cover_offset(self, head - 1))
        return;
    if (sums->size > head) {
        sums_anew = is_range_intact(sums, fd, head >> sums->shift);
        cut_record(sums, head);
    }
    sums->size = head - head % (sums_anew ? UINT64_C(1) << sums->shift : BLOCK_BYTES);
    for (uint64_t i = 0; i << sums->shift < (sums_anew ? sums->size : head); i++)
        self->is_unknown[i] = sums->of[i] == 0;
    add_from(self, fd, sums->size, head);
    if (!sums_anew && sums->shift > 0 && head % BLOCK_BYTES > 0)
        sums->of[head >> sums->shift] -= last_hash(self);
}

void
summing_fini(struct summing *self)
{
    struct sums *sums = &self->sums;

    if (self->block && sums->size % BLOCK_BYTES > 0)
        add_hash(self, sums->size - 1, last_hash(self));
    XXH3_freeState(self->block);
    self->block = NULL;
    for (size_t i = 0; i < SUMS_MAX; i++)
        if (self->is_unknown[i])
            sums->of[i] = 0;
}

void
summing_store_table(const struct summing *self, int root, int fd)
{
    const size_t count = self->hashes ? self->hashes->length / sizeof(uint32_t) : 0;
    const uint64_t end = range_count(self->sums.size, SHIFT_MIN);
    struct sums stored;
    struct stat found;

    if (count > 0 && self->sums.size > BLOCKS_FILE_BYTES && disk->stat(fd, &found) == 0 &&
        sums_load(&stored, fd, &found) && stored.size == self->sums.size)
        blocks_store((struct blocks){ root, found.st_ino, end - count, count },
            (const void *) self->hashes->at);
}
