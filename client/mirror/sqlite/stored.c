#include "client/mirror/sqlite/stored.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"

#include <sys/param.h>

struct comparison {
    const struct copy_plan *plan;
    int local;
    uint64_t offset; /* of the next byte to compare */

    /* Only for NAME. */
    uint32_t page_bytes;
    bool *is_equal; /* for each page */
    bool differs;   /* the present page, so far */
};

static bool
download(const struct copy_plan *plan, const struct copy_item *item, uint64_t offset,
    uint64_t length, bool (*take)(void *, const void *, size_t, uint64_t), void *context)
{
    AUTO_FREE char *uri = copy_uri(plan, item);
    struct knarr_result result;

    knarr_get(plan->knarr, uri, offset, length, take, context,
        &(struct knarr_read_options){ .consistency = KNARR_FRESH }, &result);
    knarr_result_clear(&result);
    return result.outcome == KNARR_DONE;
}

/* Return how many of the next bytes our file has, too, before the first difference. */
static size_t
count_equal(struct comparison *self, const char *bytes, size_t length)
{
    AUTO_FREE char *own = memory_resize(nullptr, length + 1);
    const ssize_t got = disk_read_all(self->local, own, length, (off_t) self->offset);
    size_t equal = 0;

    if (got == (ssize_t) length && memcmp(own, bytes, length) == 0)
        return length;
    while ((ssize_t) equal < got && own[equal] == bytes[equal])
        equal++;
    return equal;
}

/* ---- the WAL --------------------------------------------------------------------------------- */

static bool
take_while_equal(void *context, const void *bytes, size_t length, uint64_t)
{
    struct comparison *self = context;
    const size_t equal = count_equal(self, bytes, length);

    self->offset += equal;
    return equal == length;
}

static bool
take_bytes(void *into, const void *bytes, size_t length, uint64_t)
{
    bytes_add(into, (struct view){ bytes, length });
    return true;
}

/*
 * SQLite writes over the frames of earlier WALs, which have other salts. The same header is not enough:
 *
 *     1. We complete NAME with a commit that SQLite has not flushed yet, and send it.
 *     2. A power cut takes that commit. SQLite goes on with the same header, and writes others.
 *     3. We send only the WAL, and the server's NAME has pages of a commit that it lacks.
 *
 * Test: a_log_that_has_lost_a_commit_does_not_meet_its_pages, in databases_story.py.
 */
bool
sqlite_stored_wal_goes_on(const struct snapshot *snapshot, const struct copy_item *wal)
{
    struct comparison self = { .local = sqlite_snapshot_content(&snapshot->parts[PART_WAL]) };
    [[gnu::cleanup(bytes_free)]] struct bytes salts = {};
    unsigned char header[SQLITE_LOG_HEADER_BYTES];

    if (wal->size < sizeof header || wal->is_placeholder)
        return false;
    if (download(snapshot->plan, wal, 0, wal->size, take_while_equal, &self))
        return self.offset == wal->size;
    sqlite_read_header(self.local, header);
    return self.offset >= sizeof header &&
        download(snapshot->plan, wal, sqlite_find_salts(header, self.offset), SQLITE_SALTS_BYTES,
            take_bytes, &salts) &&
        !view_equal(bytes_view(&salts),
            (struct view){ (const char *) header + SQLITE_SALTS_AT, SQLITE_SALTS_BYTES });
}

/* ---- NAME ------------------------------------------------------------------------------------ */

/* A page may come in pieces, and is equal only once the last one has come. */
static bool
take_pages(void *context, const void *bytes, size_t length, uint64_t)
{
    struct comparison *self = context;

    for (size_t at = 0, piece; at < length; at += piece) {
        piece = MIN(length - at, self->page_bytes - self->offset % self->page_bytes);
        self->differs |= count_equal(self, (const char *) bytes + at, piece) < piece;
        self->offset += piece;
        if (self->offset % self->page_bytes == 0) {
            self->is_equal[self->offset / self->page_bytes - 1] = !self->differs;
            self->differs = false;
        }
    }
    return !(self->plan->is_cancelled && *self->plan->is_cancelled);
}

enum snapshot_outcome
sqlite_stored_bridge(struct snapshot *snapshot, const struct copy_item *main)
{
    const struct snapshot_part *own = &snapshot->parts[PART_MAIN];
    struct comparison self = { .plan = snapshot->plan, .local = sqlite_snapshot_content(own) };

    self.page_bytes = sqlite_page_bytes(self.local, own->size);
    if (self.page_bytes == 0 || main->is_placeholder)
        return sqlite_snapshot_make_bridge(snapshot, &(struct sqlite_pages){});
    const uint32_t count = (uint32_t) (own->size / self.page_bytes);
    AUTO_FREE bool *is_equal = self.is_equal = memory_new(count * sizeof *is_equal);

    if (count > 1 && main->size > 0) /* the last page goes anyway, as the commit */
        download(self.plan, main, 0, own->size - self.page_bytes, take_pages, &self);
    return sqlite_snapshot_make_bridge(snapshot,
        &(struct sqlite_pages){ self.local, self.page_bytes, count, is_equal,
            local_mtime_ns(&own->live.found) });
}
