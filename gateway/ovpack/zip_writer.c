#include "gateway/ovpack/zip_writer.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/names/utf8.h"

#include <sys/param.h>
#include <sys/stat.h>

enum {
    LOCAL_HEADER = 0x04034b50,
    DESCRIPTOR = 0x08074b50,
    CENTRAL_HEADER = 0x02014b50,
    END64 = 0x06064b50,
    LOCATOR64 = 0x07064b50,
    END = 0x06054b50,

    VERSION = 20,
    VERSION64 = 45,
    MADE_BY_UNIX = 3 << 8,
    SIZES_FOLLOW = 1 << 3,
    NAMES_ARE_UTF8 = 1 << 11,
    DEFLATED = 8,
    IS_DIRECTORY = 0x10, /* for DOS */
    EXTRA64 = 1,
    EXTRA_TIME = 0x5455, /* Info-ZIP's extended timestamp */
    EXTRA_TIME_BYTES = 9,
    NO_DATE = 1 << 5 | 1, /* 1980-01-01 */

    PART_BYTES = 256 << 10,
    MEMORY_LEVEL = 8,
};

static const uint64_t large = UINT32_MAX;
static const uint64_t surely_small = UINT64_C(3) << 30;

/* ---- little-endian numbers ------------------------------------------------------------------- */

static void
add_number(struct bytes *into, uint64_t number, size_t bytes)
{
    char *at = bytes_more(into, bytes);

    for (size_t i = 0; i < bytes; i++)
        at[i] = (char) (unsigned char) (number >> 8 * i);
    into->length += bytes;
}

static void
add16(struct bytes *into, uint64_t number)
{
    add_number(into, number, 2);
}

static void
add32(struct bytes *into, uint64_t number)
{
    add_number(into, number, 4);
}

static void
add64(struct bytes *into, uint64_t number)
{
    add_number(into, number, 8);
}

/* Cap a number.  A number above the limit is in an extra field. */
static uint64_t
capped(uint64_t number, uint64_t limit)
{
    return number < limit ? number : limit;
}

/* ---- creation and end -------------------------------------------------------------------- */

void
zip_writer_init(struct zip_writer *self, const char *spools)
{
    *self = (struct zip_writer){ .spools = spools };
    upload_init(&self->directory);
    if (deflateInit2(&self->deflate, Z_BEST_SPEED, Z_DEFLATED, -MAX_WBITS, MEMORY_LEVEL,
            Z_DEFAULT_STRATEGY) != Z_OK)
        memory_exhausted();
}

void
zip_writer_fini(struct zip_writer *self)
{
    deflateEnd(&self->deflate);
    upload_fini(&self->directory);
    bytes_free(&self->out);
    free(self->name);
}

/* ---- members ----------------------------------------------------------------------------- */

/* Deflate's stored blocks cost no CPU either, and a reader of a stream can find their end. */
void
zip_stop_compressing(struct zip_writer *self)
{
    deflateReset(&self->deflate);
    deflateParams(&self->deflate, Z_NO_COMPRESSION, Z_DEFAULT_STRATEGY);
}

void
zip_set_time(struct zip_writer *self, uint64_t mtime_ns)
{
    self->has_time = true;
    self->mtime_s = mtime_seconds(mtime_ns);
}

/* Return the local date and time as DOS has them: from 1980 to 2107, in steps of two seconds. */
static uint32_t
dos_time(const struct zip_writer *self)
{
    struct tm at;

    if (!self->has_time || !clock_local(self->mtime_s, &at) || at.tm_year < 80)
        return NO_DATE << 16;
    return (uint32_t) (MIN(at.tm_year - 80, 127) << 9 | (at.tm_mon + 1) << 5 | at.tm_mday) << 16 |
        (uint32_t) (at.tm_hour << 11 | at.tm_min << 5 | at.tm_sec / 2);
}

static size_t
extra_time_bytes(const struct zip_writer *self)
{
    return self->has_time && INT32_MIN <= self->mtime_s && self->mtime_s <= UINT32_MAX
        ? EXTRA_TIME_BYTES
        : 0;
}

/* Add the exact second, in UTC. */
static void
add_extra_time(const struct zip_writer *self, struct bytes *into)
{
    if (extra_time_bytes(self) == 0)
        return;
    add16(into, EXTRA_TIME);
    add16(into, EXTRA_TIME_BYTES - 4);
    add_number(into, 1, 1); /* the flag for the time of modification */
    add32(into, (uint32_t) self->mtime_s);
}

/* Add the fields that both headers share, from the version to the length of the name. */
static void
add_common(const struct zip_writer *self, struct bytes *into, bool is_directory, uint64_t size,
    uint64_t packed)
{
    add16(into, self->is_large ? VERSION64 : VERSION);
    add16(into,
        (utf8_is_valid(view_of(self->name)) ? NAMES_ARE_UTF8 : 0) |
            (is_directory ? 0 : SIZES_FOLLOW));
    add16(into, is_directory ? 0 : DEFLATED);
    add32(into, dos_time(self));
    add32(into, self->crc);
    add32(into, packed);
    add32(into, size);
    add16(into, strlen(self->name));
}

static void
begin(struct zip_writer *self, const char *name, uint32_t mode, bool is_large, bool is_directory)
{
    const size_t before = self->out.length;
    const uint64_t size = is_large ? large : 0;

    free(self->name);
    self->name = memory_copy(name, strlen(name));
    self->mode = mode;
    self->is_large = is_large;
    self->begin = self->offset;
    self->crc = 0;
    self->size = self->packed = 0;
    add32(&self->out, LOCAL_HEADER);
    add_common(self, &self->out, is_directory, size, size);
    add16(&self->out, (is_large ? 20 : 0) + extra_time_bytes(self));
    bytes_add(&self->out, view_of(name));
    if (is_large) {
        add16(&self->out, EXTRA64);
        add16(&self->out, 16);
        add64(&self->out, 0);
        add64(&self->out, 0);
    }
    add_extra_time(self, &self->out);
    self->offset += self->out.length - before;
}

static void
store_directory(struct zip_writer *self)
{
    if (!self->has_failed)
        self->has_failed = upload_spool(&self->directory, self->spools, &self->report) != DONE;
}

static void
end(struct zip_writer *self, bool is_directory)
{
    struct bytes *into = &self->directory.buffer;
    struct bytes extra = { NULL, 0, 0 };

    if (self->size >= large)
        add64(&extra, self->size);
    if (self->packed >= large)
        add64(&extra, self->packed);
    if (self->begin >= large)
        add64(&extra, self->begin);
    self->is_large = self->is_large || extra.length > 0;
    add32(into, CENTRAL_HEADER);
    add16(into, VERSION64 | MADE_BY_UNIX);
    add_common(self, into, is_directory, capped(self->size, large), capped(self->packed, large));
    add16(into, (extra.length ? extra.length + 4 : 0) + extra_time_bytes(self));
    add16(into, 0);
    add16(into, 0);
    add16(into, 0);
    add32(into, (uint64_t) self->mode << 16 | (is_directory ? IS_DIRECTORY : 0));
    add32(into, capped(self->begin, large));
    bytes_add(into, view_of(self->name));
    if (extra.length > 0) {
        add16(into, EXTRA64);
        add16(into, extra.length);
        bytes_add(into, (struct view){ extra.at, extra.length });
    }
    add_extra_time(self, into);
    bytes_free(&extra);
    self->count++;
    store_directory(self);
}

void
zip_add_directory(struct zip_writer *self, const char *name, uint32_t mode)
{
    begin(self, name, S_IFDIR | mode, false, true);
    end(self, true);
}

void
zip_begin_file(struct zip_writer *self, const char *name, uint32_t mode, uint64_t size)
{
    begin(self, name, S_ISLNK(mode) ? mode : S_IFREG | mode, size >= surely_small, false);
    deflateReset(&self->deflate);
}

static void
deflate_more(struct zip_writer *self, const void *bytes, size_t length, int flush)
{
    z_stream *stream = &self->deflate;
    int status = Z_OK;

    stream->next_in = (unsigned char *) (uintptr_t) bytes;
    stream->avail_in = (unsigned) length;
    do {
        stream->next_out = (unsigned char *) bytes_more(&self->out, PART_BYTES);
        stream->avail_out = PART_BYTES;
        status = deflate(stream, flush);
        self->out.length += PART_BYTES - stream->avail_out;
        self->packed += PART_BYTES - stream->avail_out;
        self->offset += PART_BYTES - stream->avail_out;
    } while (stream->avail_in > 0 || (flush == Z_FINISH && status != Z_STREAM_END));
}

void
zip_add_bytes(struct zip_writer *self, const void *bytes, size_t length)
{
    self->crc = (uint32_t) crc32_z(self->crc, bytes, length);
    self->size += length;
    while (length > 0) {
        const size_t part = length < PART_BYTES ? length : PART_BYTES;

        deflate_more(self, bytes, part, Z_NO_FLUSH);
        bytes = (const char *) bytes + part;
        length -= part;
    }
}

void
zip_end_file(struct zip_writer *self)
{
    const size_t width = self->is_large ? 8 : 4;

    deflate_more(self, "", 0, Z_FINISH);
    if (!self->is_large && (self->size >= large || self->packed >= large) && !self->has_failed)
        self->has_failed = report_set(&self->report, RETRY, CAUSE_CONFLICT,
                               "%.400s has become too large while it was read", self->name) != DONE;
    add32(&self->out, DESCRIPTOR);
    add32(&self->out, self->crc);
    add_number(&self->out, self->packed, width);
    add_number(&self->out, self->size, width);
    self->offset += 8 + 2 * width;
    end(self, false);
}

/* ---- the end ----------------------------------------------------------------------------- */

static void
add_end(struct zip_writer *self)
{
    const uint64_t size = upload_size(&self->directory), begin = self->directory_begin;

    if (self->count >= UINT16_MAX || size >= large || begin >= large) {
        add32(&self->out, END64);
        add64(&self->out, 44);
        add16(&self->out, VERSION64 | MADE_BY_UNIX);
        add16(&self->out, VERSION64);
        add64(&self->out, 0);
        add64(&self->out, self->count);
        add64(&self->out, self->count);
        add64(&self->out, size);
        add64(&self->out, begin);
        add32(&self->out, LOCATOR64);
        add32(&self->out, 0);
        add64(&self->out, begin + size);
        add32(&self->out, 1);
    }
    add32(&self->out, END);
    add32(&self->out, 0);
    add16(&self->out, capped(self->count, UINT16_MAX));
    add16(&self->out, capped(self->count, UINT16_MAX));
    add32(&self->out, capped(size, large));
    add32(&self->out, capped(begin, large));
    add16(&self->out, 0);
}

bool
zip_finish(struct zip_writer *self)
{
    ssize_t got;

    if (!self->directory_begin)
        self->directory_begin = self->offset;
    got = upload_more(&self->directory, bytes_more(&self->out, PART_BYTES), PART_BYTES);
    if (got > 0) {
        self->out.length += (size_t) got;
        self->offset += (uint64_t) got;
        return true;
    }
    if (got < 0)
        self->has_failed =
            report_set(&self->report, RETRY, CAUSE_IO, "the archive's directory is lost") != DONE;
    add_end(self);
    return false;
}

size_t
zip_take(struct zip_writer *self, char *into, size_t capacity)
{
    const size_t length = MIN(self->out.length - self->taken, capacity);

    if (length > 0)
        memcpy(into, self->out.at + self->taken, length);
    self->taken += length;
    if (self->taken == self->out.length)
        self->taken = self->out.length = 0;
    return length;
}
