/*
 * wal_open - finds the segments of the log, their order, and the end of each segment.
 *
 *     file                        header page           result
 *     highest begun segment       of this segment       the last segment of the chain
 *     named as `previous` by      of this segment       a segment of the chain
 *       a segment of the chain    anything else         damage
 *                                 (missing file)        the chain starts after the gap if no
 *                                                       begun segment is below, else damage
 *     between two segments        anything              a failed attempt: removed
 *     above the last segment      blank, no record      a spare
 *                                 blank, then a record  damage: the header page is lost
 *                                 bad, no record        torn during its start: a spare if the
 *                                                       chain has a segment, or for number 1
 *                                 bad, else             damage
 *     spare.new                                         incomplete: removed
 *
 * The last commit is written again and synced before wal_open returns. After a crash between write
 * and sync, the commit may be only in the page cache. After a failed sync, the cache may even
 * contain, as clean pages, data that the disk refused. Reading the commit back would show nothing.
 */

#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/wal/wal_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { COPY_BYTES = 64 << 10 };

/* A file in the directory at the start. */
struct seen {
    struct wal_file file;
    enum wal_page_state state;
    struct wal_page page;
    bool has_record; /* the first record position has the marks of a record of this segment */
    bool is_in_chain;
};

struct opening {
    struct wal *wal;
    struct seen *seen; /* sorted by number */
    size_t count, capacity;
    struct seen *last; /* of the chain; NULL: no segment has ever begun */
    wal_each *each;
    void *context;
    struct wal_found *found;
    bool is_check; /* read only: remove, write and sync nothing */
};

enum outcome
wal_damaged(struct report *report, uint64_t number, uint64_t offset, const char *what)
{
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "journal segment %016" PRIx64 ".wal is damaged at byte %" PRIu64
        ": %s.  Restore this file from a copy; or move it and all later segments out of the "
        "journal directory, which gives up every write recorded from there on",
        number, offset, what);
}

static enum outcome
read_page(struct seen *seen, int fd, struct report *report)
{
    char page[WAL_PAGE_BYTES + WAL_RECORD_HEADER_BYTES] = { 0 };
    struct wal_record record;
    struct stat stat;
    uint64_t group;
    size_t length;
    ssize_t got;

    if (disk->stat(fd, &stat) < 0)
        return report_errno(report, errno, "cannot look at journal segment %" PRIu64,
            seen->file.number);
    got = disk_read_all(fd, page, sizeof page, 0);
    if (got < 0)
        return report_errno(report, errno, "cannot read journal segment %" PRIu64,
            seen->file.number);
    seen->file.bytes = (uint64_t) stat.st_size;
    seen->state =
        got < WAL_PAGE_BYTES ? WAL_PAGE_BAD : wal_page_get(page, seen->file.number, &seen->page);
    seen->has_record = wal_record_get(page + WAL_PAGE_BYTES, &record, &length, &group) &&
        record.segment == seen->file.number;
    return DONE;
}

static enum outcome
add_file(struct opening *opening, uint64_t number, struct report *report)
{
    const int fd = wal_file_open(opening->wal, number);
    struct seen *seen;
    enum outcome outcome;

    if (fd < 0)
        return report_errno(report, errno, "cannot open journal segment %016" PRIx64 ".wal",
            number);
    if (opening->count == opening->capacity) {
        opening->capacity = opening->capacity ? 2 * opening->capacity : 16;
        opening->seen = memory_resize(opening->seen, opening->capacity * sizeof *seen);
    }
    seen = &opening->seen[opening->count++];
    memset(seen, 0, sizeof *seen);
    seen->file.number = number;
    outcome = read_page(seen, fd, report);
    disk->close(fd);
    return outcome;
}

static int
by_number(const void *a, const void *b)
{
    const struct seen *const one = a;
    const struct seen *const other = b;

    return (one->file.number > other->file.number) - (one->file.number < other->file.number);
}

static enum outcome
list_files(struct opening *opening, struct report *report)
{
    const int directory = opening->wal->args.directory;
    enum outcome outcome = DONE;
    void *stream = NULL;
    const char *name;
    unsigned char type;
    uint64_t number;
    int more = 1;

    if (!opening->is_check && disk->unlinkat(directory, "spare.new", 0) < 0 && errno != ENOENT)
        return report_errno(report, errno, "cannot remove a half-made journal segment");
    while (outcome == DONE && (more = disk->list(directory, &stream, &name, &type)) > 0)
        if (wal_name_read(name, &number))
            outcome = add_file(opening, number, report);
    if (outcome == DONE && more < 0)
        outcome = report_errno(report, errno, "cannot list the journal segments");
    disk->list_end(&stream);
    /* The last process may not have synced all names. */
    if (outcome == DONE && !opening->is_check && disk->sync(directory) < 0)
        outcome = report_errno(report, errno, "cannot sync the journal directory");
    if (opening->count > 0)
        qsort(opening->seen, opening->count, sizeof *opening->seen, by_number);
    return outcome;
}

static struct seen *
find(struct opening *opening, uint64_t number)
{
    for (size_t i = 0; i < opening->count; i++)
        if (opening->seen[i].file.number == number)
            return &opening->seen[i];
    return NULL;
}

static enum outcome
check_version(const struct seen *seen, struct report *report)
{
    if (seen->page.version == WAL_VERSION)
        return DONE;
    return report_set(report, REFUSED, CAUSE_UNSUPPORTED,
        "journal segment %016" PRIx64 ".wal has format version %u, and this program knows "
        "version %d: use the version of knarr that wrote it",
        seen->file.number, (unsigned) seen->page.version, WAL_VERSION);
}

/*
 * Return true if a crash has torn the header page. The header page is synced before the first
 * group. So after a half-written header page, the file has its full size but no start of a group,
 * and the earlier segments are complete.
 */
static bool
is_torn_begin(const struct opening *opening, const struct seen *seen)
{
    bool is_torn = false;
    int fd;

    if (seen->state != WAL_PAGE_BAD || seen->file.bytes < 2 * WAL_PAGE_BYTES)
        return false;
    fd = wal_file_open(opening->wal, seen->file.number);
    if (fd >= 0)
        is_torn = !wal_has_marks(fd, seen->file.number);
    if (fd >= 0)
        disk->close(fd);
    return is_torn;
}

/* Find the last begun segment. Files above that segment must be spares. */
static enum outcome
find_last(struct opening *opening, struct report *report)
{
    const struct seen *torn = NULL;

    for (size_t i = opening->count; i-- > 0 && !opening->last;) {
        struct seen *const seen = &opening->seen[i];

        if (seen->state == WAL_PAGE_BEGUN)
            opening->last = seen;
        else if (is_torn_begin(opening, seen))
            torn = seen;
        else if (seen->state == WAL_PAGE_BAD || seen->has_record)
            return wal_damaged(report, seen->file.number, 0, "its header is invalid");
    }
    /*
     * Without an earlier segment, the file may be the rest of a longer log. Only number 1 never had
     * a predecessor.
     */
    return !torn || opening->last || torn->file.number == 1
        ? DONE
        : wal_damaged(report, torn->file.number, 0, "its header is invalid");
}

static enum outcome
check_below(struct opening *opening, uint64_t number, struct report *report)
{
    for (size_t i = 0; i < opening->count && opening->seen[i].file.number < number; i++)
        if (opening->seen[i].state != WAL_PAGE_BLANK)
            return report_set(report, REFUSED, CAUSE_DAMAGED,
                "journal segment %016" PRIx64 ".wal is missing, while %016" PRIx64
                ".wal before it and later ones exist.  Restore it from a copy; or move the "
                "segments before it out of the journal directory, which gives up every write in "
                "them that was not yet applied everywhere",
                number, opening->seen[i].file.number);
    return DONE;
}

/* Mark the chain, from the last segment to the first, by `previous` in each header page. */
static enum outcome
follow_chain(struct opening *opening, struct report *report)
{
    struct seen *seen = opening->last;
    enum outcome outcome = DONE;

    while (seen && outcome == DONE) {
        const uint64_t previous = seen->page.previous;

        seen->is_in_chain = true;
        outcome = check_version(seen, report);
        seen = find(opening, previous);
        if (outcome == DONE && !seen)
            outcome = check_below(opening, previous, report);
        if (outcome == DONE && seen && seen->state != WAL_PAGE_BEGUN)
            outcome = wal_damaged(report, previous, 0, "its header is invalid");
    }
    return outcome;
}

static enum outcome
check_epoch(struct opening *opening, struct report *report)
{
    const uint32_t epoch = opening->wal->args.epoch;

    if (!opening->last)
        return DONE;
    opening->found->last_epoch = opening->last->page.epoch;
    opening->found->last_segment = opening->last->file.number;
    if (epoch > opening->last->page.epoch)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFLICT,
        "epoch %" PRIu32 " is not above %" PRIu32 ", the last one in the journal", epoch,
        opening->last->page.epoch);
}

static enum outcome
rewrite(const struct wal_scan *scan, uint64_t from, uint64_t to, struct report *report)
{
    char bytes[COPY_BYTES];

    while (from < to) {
        const uint64_t left = to - from;
        const size_t piece = left < sizeof bytes ? (size_t) left : sizeof bytes;
        const ssize_t got = disk_read_all(scan->fd, bytes, piece, (off_t) from);

        if (got != (ssize_t) piece)
            return report_errno(report, got < 0 ? errno : EIO,
                "cannot read journal segment %" PRIu64, scan->number);
        if (disk_write_all(scan->fd, bytes, piece, (off_t) from) < 0)
            return report_errno(report, errno, "cannot write journal segment %" PRIu64,
                scan->number);
        from += piece;
    }
    return DONE;
}

/* Write the header page and the last commit again, then sync: see the top of this file. */
static enum outcome
rewrite_last_commit(const struct wal_scan *scan, struct report *report)
{
    enum outcome outcome = rewrite(scan, 0, WAL_PAGE_BYTES, report);

    if (outcome == DONE && scan->last_group > 0)
        outcome = rewrite(scan, scan->last_group, scan->end, report);
    if (outcome == DONE && disk->datasync(scan->fd) < 0)
        return report_errno(report, errno, "cannot sync journal segment %" PRIu64, scan->number);
    return outcome;
}

static void
add_up(struct opening *opening, const struct wal_scan *scan)
{
    struct wal *const wal = opening->wal;
    struct wal_found *const found = opening->found;

    found->records += scan->records;
    found->torn_bytes += scan->torn_bytes;
    if (scan->page.last_seq > wal->last_seq)
        wal->last_seq = scan->page.last_seq;
    if (scan->last_seq > wal->last_seq)
        wal->last_seq = scan->last_seq;
    found->last_seq = wal->last_seq;
    wal->good_segment = scan->number;
    wal->good_end = scan->end;
}

static enum outcome
read_segment(struct opening *opening, const struct seen *seen, uint64_t until,
    struct report *report)
{
    struct wal_scan scan = {
        .number = seen->file.number,
        .page = seen->page,
        .file_bytes = seen->file.bytes,
        .until = until,
    };
    enum outcome outcome;

    scan.fd = wal_file_open(opening->wal, seen->file.number);
    if (scan.fd < 0)
        return report_errno(report, errno, "cannot open journal segment %" PRIu64,
            seen->file.number);
    outcome = wal_scan_run(&scan, opening->each, opening->context, report);
    if (outcome == DONE && until == 0 && !opening->is_check)
        outcome = rewrite_last_commit(&scan, report);
    disk->close(scan.fd);
    if (outcome == DONE)
        add_up(opening, &scan);
    return outcome;
}

static enum outcome
read_chain(struct opening *opening, struct report *report)
{
    const struct seen *before = NULL;
    enum outcome outcome = DONE;

    for (size_t i = 0; i < opening->count && outcome == DONE; i++) {
        const struct seen *const seen = &opening->seen[i];

        if (!seen->is_in_chain)
            continue;
        if (before)
            outcome = read_segment(opening, before, seen->page.previous_end, report);
        else
            opening->found->first_segment = seen->file.number;
        wal_files_add(&opening->wal->chain, seen->file);
        before = seen;
    }
    if (before && outcome == DONE)
        outcome = read_segment(opening, before, 0, report);
    return outcome;
}

/*
 * Use the files outside the chain as spares, or remove them. Files of failed attempts are never
 * reused: their part of the disk may be bad.
 */
static enum outcome
reuse_or_remove_others(struct opening *opening, struct report *report)
{
    struct wal *const wal = opening->wal;
    enum outcome outcome = DONE;

    wal->number = opening->last ? opening->last->file.number + 1 : 1;
    wal->first_number = wal->number;
    for (size_t i = 0; i < opening->count && outcome == DONE; i++) {
        const struct seen *const seen = &opening->seen[i];
        const bool is_spare = !wal->args.discards_old && seen->file.number >= wal->number &&
            seen->file.bytes == wal->args.segment_bytes && wal->spares.count < WAL_SPARES_MAX;

        if (seen->is_in_chain)
            continue;
        if (is_spare)
            wal_files_add(&wal->spares, seen->file);
        else
            outcome = wal_file_remove(wal, seen->file.number, report);
    }
    return outcome;
}

static enum outcome
open_all(struct opening *opening, struct report *report)
{
    enum outcome outcome = list_files(opening, report);

    if (outcome == DONE)
        outcome = find_last(opening, report);
    if (outcome == DONE)
        outcome = follow_chain(opening, report);
    if (outcome == DONE)
        outcome = check_epoch(opening, report);
    if (outcome == DONE)
        outcome = read_chain(opening, report);
    if (outcome == DONE)
        outcome = reuse_or_remove_others(opening, report);
    return outcome;
}

static enum outcome
check_all(struct opening *opening, struct report *report)
{
    enum outcome outcome = list_files(opening, report);

    if (outcome == DONE)
        outcome = find_last(opening, report);
    if (outcome == DONE)
        outcome = follow_chain(opening, report);
    if (outcome == DONE && opening->last) {
        opening->found->last_epoch = opening->last->page.epoch;
        opening->found->last_segment = opening->last->file.number;
    }
    return outcome == DONE ? read_chain(opening, report) : outcome;
}

enum outcome
wal_check_size(uint64_t segment_bytes, struct report *report)
{
    const uint64_t most = (uint64_t) UINT32_MAX * WAL_BLOCK_BYTES;

    if (segment_bytes % WAL_PAGE_BYTES == 0 && segment_bytes <= most &&
        segment_bytes >= 2 * WAL_PAGE_BYTES)
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "a journal segment of %" PRIu64 " bytes: it must be a multiple of %d from %d",
        segment_bytes, WAL_PAGE_BYTES, 2 * WAL_PAGE_BYTES);
}

/*
 * Prepare a spare for the first commit. If this fails, the first commit reports the reason. Two
 * files can take turns on a full disk, so a new log gets a second spare.
 */
static void
make_ready(struct wal *wal)
{
    struct report report;

    while (wal->spares.count == 0 || wal->chain.count + wal->spares.count < 2)
        if (wal_prepare_all(wal, &report) != DONE) {
            LOG(WARN, "wal_spare_failed", "reason=%s", log_quote(report.text));
            return;
        }
}

enum outcome
wal_open(struct wal **opened, const struct wal_args *args, wal_each *each, void *context,
    struct wal_found *found, struct report *report)
{
    struct opening opening = { .each = each, .context = context, .found = found };
    enum outcome outcome = wal_check_size(args->segment_bytes, report);

    *opened = NULL;
    memset(found, 0, sizeof *found);
    if (outcome != DONE)
        return outcome;
    opening.wal = memory_new(sizeof *opening.wal);
    opening.wal->args = *args;
    opening.wal->fd = opening.wal->preparing_fd = -1;
    opening.wal->offset = WAL_PAGE_BYTES;
    outcome = open_all(&opening, report);
    free(opening.seen);
    *opened = opening.wal;
    if (outcome == DONE)
        make_ready(opening.wal);
    else
        wal_close(opened);
    return outcome;
}

static enum outcome
ignore_record(void *context, const struct wal_record *record, struct report *report)
{
    (void) context;
    (void) record;
    (void) report;
    return DONE;
}

enum outcome
wal_check(int directory, struct wal_found *found, struct report *report)
{
    return wal_read(directory, ignore_record, NULL, found, report);
}

enum outcome
wal_read(int directory, wal_each *each, void *context, struct wal_found *found,
    struct report *report)
{
    struct opening opening = { .each = each, .context = context, .found = found, .is_check = true };
    enum outcome outcome;

    memset(found, 0, sizeof *found);
    opening.wal = memory_new(sizeof *opening.wal);
    opening.wal->args.directory = directory;
    opening.wal->is_read_only = true;
    opening.wal->fd = opening.wal->preparing_fd = -1;
    outcome = check_all(&opening, report);
    free(opening.seen);
    wal_close(&opening.wal);
    return outcome;
}
