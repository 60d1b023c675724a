/*
 * wal_scan - reads a segment up to the last whole record, and classifies the bytes after that
 * record.
 *
 * Each commit is synced before the next commit. So a sector that did not reach the disk can only
 * belong to the last commit. Whole records after a hole are no sign of damage if they belong to the
 * same commit as the hole. A whole record of a later commit shows damage.
 */

#include "base/disk.h"
#include "base/memory.h"
#include "base/wal/wal_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    PIECE_BYTES = 64 << 10, /* size of a read, unless a record is longer */
    WINDOW_BYTES = WAL_RECORD_MAX + PIECE_BYTES,
    ZEROS_BYTES = 512,
};

/* The part of the file in memory. */
struct window {
    int fd;
    uint64_t file_bytes;
    char *bytes;
    uint64_t start;
    size_t have;
    int error; /* errno of the failed read */
};

static int
window_fill(struct window *window, uint64_t offset, size_t bytes)
{
    const size_t wanted = bytes > PIECE_BYTES ? bytes : PIECE_BYTES;
    const uint64_t end = window->start + window->have;
    const size_t overlap = offset < end ? (size_t) (end - offset) : 0;
    ssize_t got;

    memmove(window->bytes, window->bytes + (window->have - overlap), overlap);
    got = disk_read_all(window->fd, window->bytes + overlap, wanted - overlap,
        (off_t) (offset + overlap));
    window->start = offset;
    window->have = overlap + (size_t) (got > 0 ? got : 0);
    if (got < 0)
        window->error = errno;
    return got < 0 ? -1 : 0;
}

/* Returns `bytes` at `offset`, or NULL at the end or after a failed read. Never goes back. */
static const char *
window_at(struct window *window, uint64_t offset, size_t bytes)
{
    if (window->error || bytes > window->file_bytes || offset > window->file_bytes - bytes)
        return NULL;
    if (offset + bytes > window->start + window->have && window_fill(window, offset, bytes) < 0)
        return NULL;
    if (offset + bytes > window->start + window->have)
        return NULL; /* the file has become shorter */
    return window->bytes + (offset - window->start);
}

struct found {
    struct wal_record record;
    size_t bytes;
    uint64_t group;
    bool has_marks; /* the header belongs to this segment, even if the record is incomplete */
};

/* Read the record at `offset`. True for a whole record of this segment. */
static bool
record_at(const struct wal_scan *scan, struct window *window, uint64_t offset, struct found *found)
{
    const char *at = window_at(window, offset, WAL_RECORD_HEADER_BYTES);
    size_t length;

    found->has_marks = false;
    if (!at || !wal_record_get(at, &found->record, &length, &found->group))
        return false;
    if (found->record.segment != scan->number || found->record.epoch != scan->page.epoch ||
        found->group < WAL_PAGE_BYTES || found->group > offset)
        return false;
    found->has_marks = true;
    found->bytes = wal_record_bytes(length);
    at = window_at(window, offset, found->bytes);
    if (!at || !wal_record_is_sealed(at, found->bytes, scan->page.salt))
        return false;
    found->record.data = (struct view){ at + WAL_RECORD_HEADER_BYTES, length };
    return true;
}

/* True if the record continues the current commit, or starts a commit at a block boundary. */
static bool
is_next(const struct wal_scan *scan, uint64_t offset, const struct found *found)
{
    return found->group == offset ? offset % WAL_BLOCK_BYTES == 0
                                  : found->group == scan->last_group;
}

static enum outcome
deliver(struct wal_scan *scan, const struct found *found, wal_each *each, void *context,
    struct report *report)
{
    if (found->record.type == WAL_FILLER)
        return DONE;
    scan->records++;
    if (found->record.seq > scan->last_seq)
        scan->last_seq = found->record.seq;
    return each(context, &found->record, report);
}

static enum outcome
scan_whole(struct wal_scan *scan, struct window *window, wal_each *each, void *context,
    struct report *report)
{
    struct found found;

    scan->end = WAL_PAGE_BYTES;
    while (scan->until == 0 || scan->end < scan->until) {
        enum outcome outcome;

        if (!record_at(scan, window, scan->end, &found) || !is_next(scan, scan->end, &found))
            break;
        outcome = deliver(scan, &found, each, context, report);
        if (outcome != DONE)
            return outcome;
        scan->last_group = found.group;
        scan->end += found.bytes;
    }
    return DONE;
}

/* Skip zeros quickly: no record begins with zeros, and most of a new segment is zeros. */
static uint64_t
skip_zeros(struct window *window, uint64_t at)
{
    static const char zeros[ZEROS_BYTES];
    const char *bytes;

    while (at % ZEROS_BYTES == 0 && (bytes = window_at(window, at, ZEROS_BYTES)) &&
        memcmp(bytes, zeros, ZEROS_BYTES) == 0)
        at += ZEROS_BYTES;
    return at;
}

/* Decide whether the bytes after the last whole record are a torn commit or damage. */
static enum outcome
check_tail(struct wal_scan *scan, struct window *window, struct report *report)
{
    const uint64_t hole = scan->end;
    uint64_t torn_end = hole;
    struct found found;

    for (uint64_t at = skip_zeros(window, hole); at + WAL_RECORD_HEADER_BYTES <= scan->file_bytes;
         at = skip_zeros(window, at + 8)) {
        const bool is_whole = record_at(scan, window, at, &found);

        if (window->error)
            break;
        if (is_whole && found.group > hole)
            return wal_damaged(report, scan->number, hole,
                "this record is invalid, but valid records follow it");
        if (is_whole)
            torn_end = at + found.bytes;
        else if (at == hole && found.has_marks)
            torn_end = at + found.bytes;
    }
    if (torn_end > scan->file_bytes)
        torn_end = scan->file_bytes;
    scan->torn_bytes = torn_end - hole;
    return DONE;
}

static enum outcome
check_end(struct wal_scan *scan, struct window *window, struct report *report)
{
    if (scan->until == 0)
        return check_tail(scan, window, report);
    if (scan->end != scan->until)
        return wal_damaged(report, scan->number, scan->end,
            "this record is invalid, but the next segment shows that more were committed");
    return DONE;
}

enum outcome
wal_scan_run(struct wal_scan *scan, wal_each *each, void *context, struct report *report)
{
    struct window window = { .fd = scan->fd, .file_bytes = scan->file_bytes };
    enum outcome outcome;

    window.bytes = memory_resize(NULL, WINDOW_BYTES);
    outcome = scan_whole(scan, &window, each, context, report);
    if (outcome == DONE && !window.error)
        outcome = check_end(scan, &window, report);
    if (outcome == DONE && window.error)
        outcome = report_errno(report, window.error,
            "cannot read journal segment %016" PRIx64 ".wal at byte %" PRIu64, scan->number,
            scan->end);
    free(window.bytes);
    return outcome;
}

bool
wal_has_marks(int fd, uint64_t number)
{
    char bytes[64 << 10];
    struct wal_record record;
    uint64_t group, offset = WAL_PAGE_BYTES;
    size_t length;
    ssize_t got;

    do {
        got = disk_read_all(fd, bytes, sizeof bytes, (off_t) offset);
        if (got < 0)
            return true;
        for (size_t at = 0; at + WAL_RECORD_HEADER_BYTES <= (size_t) got; at += WAL_BLOCK_BYTES)
            if (wal_record_get(bytes + at, &record, &length, &group) && record.segment == number)
                return true;
        offset += (uint64_t) got;
    } while (got > 0);
    return false;
}
