/*
 * Numbers have 32 bits and are big-endian.
 *
 *     WAL       header:  magic, version, page size, sequence, two salts, two checksums
 *               frame:   page number, size of the database if this is a commit, salts, checksums, page
 *     journal   header:  8 bytes of magic, records, seed, size of the database, sector size, page size
 *               record:  page number, page, checksum
 *
 * A journal may have further headers, each at the start of a sector.
 */
#include "client/mirror/sqlite/logs.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/database.h"

#include <errno.h>

enum {
    PAGE_BYTES_MAX = 65536,
    FRAME_HEADER_BYTES = 24,
    WAL_MAGIC = 0x377f0682,
    WAL_VERSION = 3007000
};

struct replay {
    int main, log, shm;
    bool writes;
    bool differs; /* the main file needs a change, or has got one */
    int error;
    uint32_t page_bytes;
    unsigned char record[FRAME_HEADER_BYTES + PAGE_BYTES_MAX], page[PAGE_BYTES_MAX];
};

static uint32_t
number_at(const unsigned char *at)
{
    return (uint32_t) at[0] << 24 | (uint32_t) at[1] << 16 | (uint32_t) at[2] << 8 | at[3];
}

static void
put_number(unsigned char *at, uint32_t number)
{
    for (int i = 0; i < 4; i++)
        at[i] = (unsigned char) (number >> (24 - 8 * i));
}

static bool
is_size(uint32_t bytes, uint32_t least)
{
    return bytes >= least && bytes <= PAGE_BYTES_MAX && (bytes & (bytes - 1)) == 0;
}

/* False: the file is too short, or an error. */
static bool
read_bytes(struct replay *self, int fd, void *into, size_t bytes, uint64_t offset)
{
    const ssize_t got = fd < 0 || self->error ? 0 : disk_read_all(fd, into, bytes, (off_t) offset);

    if (got < 0)
        self->error = errno;
    return got == (ssize_t) bytes;
}

static uint64_t
size_of(struct replay *self, int fd)
{
    struct stat found = {};

    if (disk->stat(fd, &found) != 0)
        self->error = errno;
    return (uint64_t) found.st_size;
}

static bool
has_page(struct replay *self, uint32_t number, const unsigned char *page)
{
    return read_bytes(self, self->main, self->page, self->page_bytes,
               (uint64_t) (number - 1) * self->page_bytes) &&
        memcmp(self->page, page, self->page_bytes) == 0;
}

static void
put_page(struct replay *self, uint32_t number, const unsigned char *page)
{
    if (has_page(self, number, page) || self->error)
        return;
    self->differs = true;
    if (self->writes &&
        disk_write_all(self->main, page, self->page_bytes,
            (off_t) (number - 1) * self->page_bytes) != 0)
        self->error = errno;
}

static void
resize(struct replay *self, uint32_t pages)
{
    self->differs = true;
    if (self->writes && disk->truncate(self->main, (off_t) pages * self->page_bytes) != 0)
        self->error = errno;
}

/*
 * Return true if the two files can make up a database of this size, with the page that SQLite leaves
 * out for its locks. A damaged log must not make us fill a disk or the memory.
 */
static bool
is_plausible(struct replay *self, uint32_t pages)
{
    return (uint64_t) pages * self->page_bytes <=
        size_of(self, self->main) + size_of(self, self->log) + PAGE_BYTES_MAX;
}

void
sqlite_read_header(int log, unsigned char header[static SQLITE_LOG_HEADER_BYTES])
{
    memset(header, 0, SQLITE_LOG_HEADER_BYTES);
    if (log >= 0)
        disk_read_all(log, header, SQLITE_LOG_HEADER_BYTES, 0);
}

/* ---- the journal ----------------------------------------------------------------------------- */

bool
sqlite_journal_is_hot(const unsigned char header[static SQLITE_LOG_HEADER_BYTES])
{
    return number_at(header) == 0xd9d505f9 && number_at(header + 4) == 0x20a163d7;
}

/* Put back the page of one record. False: the journal ends here. */
static bool
undo_record(struct replay *self, uint64_t offset, uint32_t seed, uint32_t pages)
{
    const unsigned char *page = self->record + 4;
    uint32_t number;

    if (!read_bytes(self, self->log, self->record, self->page_bytes + 8, offset))
        return false;
    for (int at = (int) self->page_bytes - 200; at > 0; at -= 200)
        seed += page[at];
    number = number_at(self->record);
    if (number == 0 || seed != number_at(page + self->page_bytes))
        return false;
    if (number <= pages)
        put_page(self, number, page);
    return true;
}

static void
roll_back(struct replay *self)
{
    unsigned char header[SQLITE_LOG_HEADER_BYTES];
    uint32_t pages, sector_bytes;
    uint64_t offset = 0;

    if (!read_bytes(self, self->log, header, sizeof header, 0) || !sqlite_journal_is_hot(header))
        return;
    pages = number_at(header + 16);
    sector_bytes = number_at(header + 20);
    self->page_bytes = number_at(header + 24);
    if (!is_size(sector_bytes, sizeof header) ||
        !is_size(self->page_bytes, DATABASE_PAGE_BYTES_MIN) || !is_plausible(self, pages))
        return;
    if (size_of(self, self->main) != (uint64_t) pages * self->page_bytes)
        resize(self, pages);
    do {
        offset += sector_bytes;
        for (uint32_t left = number_at(header + 8); left > 0; left--) {
            if (!undo_record(self, offset, number_at(header + 12), pages))
                return;
            offset += self->page_bytes + 8;
        }
        offset = (offset + sector_bytes - 1) / sector_bytes * sector_bytes;
    } while (read_bytes(self, self->log, header, sizeof header, offset) &&
        sqlite_journal_is_hot(header));
}

/* ---- the WAL --------------------------------------------------------------------------------- */

struct checksum {
    bool is_big_endian;
    uint32_t sums[2];
};

static void
checksum_add(struct checksum *self, const unsigned char *at, size_t bytes)
{
    for (size_t i = 0; i < bytes / 4; i++) {
        const uint32_t word = number_at(at + 4 * i);

        self->sums[i % 2] +=
            (self->is_big_endian ? word : __builtin_bswap32(word)) + self->sums[1 - i % 2];
    }
}

static bool
checksum_is(const struct checksum *self, const unsigned char *stored)
{
    return self->sums[0] == number_at(stored) && self->sums[1] == number_at(stored + 4);
}

static bool
read_frame(struct replay *self, uint64_t index)
{
    const size_t bytes = FRAME_HEADER_BYTES + self->page_bytes;

    return read_bytes(self, self->log, self->record, bytes,
        SQLITE_LOG_HEADER_BYTES + index * bytes);
}

struct commit {
    uint64_t frames; /* up to and including it; 0: there is none */
    uint32_t pages;  /* of the database */
};

/* The start of NAME-shm, in the byte order of the machine. */
struct wal_index {
    uint32_t version, unused[3], frames, pages, checksums[2];
    unsigned char salts[8];
    uint32_t others[22];
    uint32_t attempted_frames; /* no checkpoint has gone further */
};

static_assert(offsetof(struct wal_index, attempted_frames) == 128);

static bool
read_index(struct replay *self, const unsigned char *wal_header, struct wal_index *index)
{
    return read_bytes(self, self->shm, index, sizeof *index, 0) && index->version == WAL_VERSION &&
        memcmp(index->salts, wal_header + 16, sizeof index->salts) == 0;
}

/*
 * Find the last commit, if a checkpoint has given the main file a page of this WAL. Pages are also equal
 * by chance, so we ask the index how far one can have gone. But an index that lacks more than the commit
 * under way is left over from a power cut.
 */
static struct commit
find_checkpoint(struct replay *self)
{
    const unsigned char *frame = self->record, *page = frame + FRAME_HEADER_BYTES;
    unsigned char header[SQLITE_LOG_HEADER_BYTES];
    struct checksum checksum = {};
    struct commit last = {};
    struct wal_index known = {};
    uint64_t unknown_commits = 0, first_match = UINT64_MAX;
    bool has_index;

    if (!read_bytes(self, self->log, header, sizeof header, 0) ||
        (number_at(header) & ~1U) != WAL_MAGIC)
        return last;
    self->page_bytes = number_at(header + 8);
    checksum.is_big_endian = number_at(header) & 1;
    checksum_add(&checksum, header, 24);
    if (!is_size(self->page_bytes, DATABASE_PAGE_BYTES_MIN) || !checksum_is(&checksum, header + 24))
        return last;
    has_index = read_index(self, header, &known);
    for (uint64_t index = 0; read_frame(self, index); index++) {
        checksum_add(&checksum, frame, 8);
        checksum_add(&checksum, page, self->page_bytes);
        if (number_at(frame) == 0 || memcmp(frame + 8, header + 16, 8) != 0 ||
            !checksum_is(&checksum, frame + 16))
            break;
        if (first_match == UINT64_MAX && has_page(self, number_at(frame), page))
            first_match = index;
        if (number_at(frame + 4) > 0)
            last = (struct commit){ index + 1, number_at(frame + 4) };
        unknown_commits += index >= known.frames && number_at(frame + 4) > 0;
    }
    if (has_index && unknown_commits <= 1 && first_match >= known.attempted_frames)
        return (struct commit){};
    return first_match < last.frames ? last : (struct commit){};
}

/* Give each page its last frame up to that commit. A longer file stays so, as its header has the size. */
static void
finish_checkpoint(struct replay *self)
{
    const struct commit commit = find_checkpoint(self);
    AUTO_FREE unsigned char *seen = nullptr; /* a bit for each page */

    if (commit.frames == 0 || !is_plausible(self, commit.pages))
        return;
    seen = memory_new(commit.pages / 8 + 1);
    if (size_of(self, self->main) < (uint64_t) commit.pages * self->page_bytes)
        resize(self, commit.pages);
    for (uint64_t index = commit.frames; index-- > 0 && read_frame(self, index);) {
        const uint32_t number = number_at(self->record);

        if (number > commit.pages || seen[number / 8] >> number % 8 & 1)
            continue;
        seen[number / 8] |= (unsigned char) (1U << number % 8);
        put_page(self, number, self->record + FRAME_HEADER_BYTES);
    }
}

uint64_t
sqlite_find_salts(const unsigned char header[static SQLITE_LOG_HEADER_BYTES], uint64_t offset)
{
    const uint64_t frame_bytes = (uint64_t) FRAME_HEADER_BYTES + number_at(header + 8);

    return offset - (offset - SQLITE_LOG_HEADER_BYTES) % frame_bytes + 8;
}

/* ---- a WAL of our own ------------------------------------------------------------------------ */

/* The main file has the size at offset 16, in two bytes; 1 stands for the largest. */
uint32_t
sqlite_page_bytes(int main, uint64_t size)
{
    unsigned char header[SQLITE_LOG_HEADER_BYTES];
    uint32_t bytes;

    sqlite_read_header(main, header);
    bytes = number_at(header + 16) >> 16;
    bytes = bytes == 1 ? PAGE_BYTES_MAX : bytes;
    return is_size(bytes, DATABASE_PAGE_BYTES_MIN) && size % bytes == 0 && size / bytes < UINT32_MAX
        ? bytes
        : 0;
}

uint64_t
sqlite_wal_size(const struct sqlite_pages *pages)
{
    uint64_t size = SQLITE_LOG_HEADER_BYTES;

    for (uint32_t i = 0; i < pages->count; i++)
        size += pages->is_skipped[i] ? 0 : FRAME_HEADER_BYTES + pages->page_bytes;
    return size;
}

static void
checksum_put(const struct checksum *self, unsigned char *at)
{
    put_number(at, self->sums[0]);
    put_number(at + 4, self->sums[1]);
}

bool
sqlite_write_wal(const struct sqlite_pages *pages, int wal)
{
    const size_t frame_bytes = FRAME_HEADER_BYTES + pages->page_bytes;
    AUTO_FREE unsigned char *frame = memory_new(frame_bytes);
    unsigned char header[SQLITE_LOG_HEADER_BYTES] = {};
    struct checksum checksum = { .is_big_endian = true };
    off_t offset = sizeof header;

    put_number(header, WAL_MAGIC | 1);
    put_number(header + 4, WAL_VERSION);
    put_number(header + 8, pages->page_bytes);
    memcpy(header + SQLITE_SALTS_AT, &pages->salt, SQLITE_SALTS_BYTES);
    checksum_add(&checksum, header, 24);
    checksum_put(&checksum, header + 24);
    memcpy(frame + 8, &pages->salt, SQLITE_SALTS_BYTES);
    for (uint32_t i = 0; i < pages->count; i++) {
        if (pages->is_skipped[i])
            continue;
        if (disk_read_all(pages->main, frame + FRAME_HEADER_BYTES, pages->page_bytes,
                (off_t) i * pages->page_bytes) < 0)
            return false;
        put_number(frame, i + 1);
        put_number(frame + 4, i + 1 == pages->count ? pages->count : 0);
        checksum_add(&checksum, frame, 8);
        checksum_add(&checksum, frame + FRAME_HEADER_BYTES, pages->page_bytes);
        checksum_put(&checksum, frame + 16);
        if (disk_write_all(wal, frame, frame_bytes, offset) != 0)
            return false;
        offset += (off_t) frame_bytes;
    }
    return disk_write_all(wal, header, sizeof header, 0) == 0;
}

/* ---- both logs, in the order of SQLite ------------------------------------------------------------ */

static enum sqlite_finding
replay(struct sqlite_files files, bool writes)
{
    AUTO_FREE struct replay *self = memory_new(sizeof *self);

    self->main = files.main;
    self->shm = files.shm;
    self->writes = writes;
    self->log = files.journal;
    roll_back(self);
    self->log = files.wal;
    finish_checkpoint(self);
    errno = self->error;
    if (self->error)
        return SQLITE_FAILED;
    return self->differs ? SQLITE_NEEDS_LOG : SQLITE_SELF_CONTAINED;
}

enum sqlite_finding
sqlite_examine(struct sqlite_files files)
{
    return replay(files, false);
}

bool
sqlite_complete(struct sqlite_files files)
{
    return replay(files, true) != SQLITE_FAILED;
}
