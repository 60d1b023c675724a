#include "gateway/files/version.h"

#include "base/content_hash.h"
#include "gateway/files/download.h"
#include "gateway/http/stream.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* Ransomware may keep a file's size and time, so these alone do not name a version. */
void
version_tag(const struct earlier_entry *version, char tag[TEXT_BYTES])
{
    const struct knarr_entry *entry = &version->entry;

    if (version->row.length == 0)
        text_tag(tag, entry->mtime_ns, entry->size);
    else
        snprintf(tag, TEXT_BYTES, "\"%" PRIx64 "-%" PRIx64 "-%" PRIx64 "\"", entry->mtime_ns,
            entry->size, version->since_ns);
}

/* ---- reading ------------------------------------------------------------------------------- */

struct version_reader {
    struct earlier_entry *version;
    uint64_t at_ns;
    enum earlier_use use;
    struct reader part; /* what is left to read, and the primary's file */
    bool is_on_primary, has_begun;
    struct bytes piece; /* borrows the caller's buffer */
};

struct version_reader *
version_reader_new(const struct earlier_entry *version, uint64_t at_ns, enum earlier_use use,
    uint64_t offset, uint64_t length)
{
    struct version_reader *self = memory_new(sizeof *self);

    self->version = earlier_copy(version);
    self->at_ns = at_ns;
    self->use = use;
    self->part = (struct reader){ .uri = self->version->entry.uri,
        .offset = offset,
        .length = length,
        .size = version->entry.size,
        .version = version->entry.version };
    self->is_on_primary = version->row.length == 0;
    return self;
}

void
version_reader_free(struct version_reader **self)
{
    if (*self)
        free((*self)->version);
    free(*self);
    *self = nullptr;
}

static bool
take_piece(void *context, const void *bytes, size_t length, uint64_t)
{
    struct bytes *piece = context;

    if (length > piece->capacity - piece->length)
        return false;
    bytes_add(piece, (struct view){ bytes, length });
    return true;
}

static ssize_t
read_from_backups(struct version_reader *self, char *into, size_t capacity)
{
    struct reader *part = &self->part;

    self->piece = (struct bytes){ .capacity = MIN(capacity, part->length) };
    self->piece.at = into;
    if (earlier_get(part->knarr, self->version, nullptr, self->use, part->offset,
            self->piece.capacity, take_piece, &self->piece, &part->result) != KNARR_DONE)
        return -1;
    knarr_result_clear(&part->result);
    part->offset += self->piece.length;
    part->length -= self->piece.length;
    return (ssize_t) self->piece.length;
}

static bool
copy_numbers(void *copy, const struct knarr_entry *entry)
{
    *(struct knarr_entry *) copy = *entry;
    return true;
}

static bool
note_same_content(void *context, const struct earlier_entry *found)
{
    struct version_reader *self = context;

    self->is_on_primary = found->has_hash && found->since_ns == self->version->since_ns;
    return true;
}

/* Turn to the primary's file, and return true, if that has the version's content. */
static bool
turn_to_primary(struct version_reader *self)
{
    uint8_t hash[CONTENT_HASH_BYTES] = {};
    struct earlier_listing listing = { .time.at_ns = self->at_ns,
        .path = self->version->path,
        .on_entry = note_same_content,
        .context = self };
    struct knarr_entry present = {};
    struct knarr_result result;

    knarr_describe(self->part.knarr, self->part.uri, copy_numbers, &present, &result);
    knarr_result_clear(&result);
    if (!present.hash[0])
        return false;
    for (size_t i = 0; i < sizeof hash; i++)
        hash[i] = (uint8_t) strtoul((char[3]){ present.hash[2 * i], present.hash[2 * i + 1] },
            nullptr, 16);
    listing.hash = content_hash_view(hash);
    earlier_list(self->part.knarr, &listing, &result);
    knarr_result_clear(&result);
    self->part.version = present.version;
    return self->is_on_primary;
}

ssize_t
version_reader_more(struct version_reader *self, struct request *request, char *into,
    size_t capacity)
{
    ssize_t got = -1;

    if (self->part.length == 0)
        return 0;
    self->part.knarr = request->knarr;
    if (!self->is_on_primary)
        got = read_from_backups(self, into, capacity);
    if (got < 0 && (self->is_on_primary || (!self->has_begun && turn_to_primary(self)))) {
        knarr_result_clear(&self->part.result);
        got = reader_more(&self->part, into, capacity);
    }
    self->has_begun = true;
    if (got < 0)
        answer_failure(request, &self->part.result, self->part.uri);
    else if (got == 0)
        answer_error(request, CAUSE_DAMAGED, nullptr, "this version of %.400s ends too early",
            self->part.uri);
    return got > 0 ? got : -1;
}

/* ---- the answer ---------------------------------------------------------------------------- */

static ssize_t
more(struct request *request, void *reader, char *into, size_t capacity)
{
    return version_reader_more(reader, request, into, capacity);
}

static void
end(void *context)
{
    struct version_reader *reader = context;

    version_reader_free(&reader);
}

void
answer_version_of_file(struct request *request, const struct earlier_entry *version, uint64_t at_ns)
{
    struct download_part part = { .size = version->entry.size,
        .mtime_ns = version->entry.mtime_ns };
    char tag[TEXT_BYTES];

    version_tag(version, tag);
    const int status = download_choose_part(request, tag, &part);

    answer_attachment(request, strrchr(version->path, '/') + 1);
    if (status >= 300)
        answer_empty(request, status);
    else
        answer_stream(request, status, "application/octet-stream",
            &(struct stream){ more, end,
                version_reader_new(version, at_ns, EARLIER_STREAM, part.offset, part.length),
                .size = part.length });
}
