/*
 * Purpose. Every change is recorded here before the change takes effect, so this log decides which
 * changes survive. A group of records costs a single sequential write and a single fdatasync. After
 * any crash, the reader returns every record of every acknowledged group, in order, or refuses.
 *
 * Layout. A log consists of segment files with numbers as names: 16 hexadecimal digits and ".wal".
 * Integers are little-endian. A segment begins with a header page of 4096 bytes. The first 512
 * bytes are in use:
 *
 *       0  8  "KNARRWAL"             32  8  number of the previous segment, 0: none
 *       8  4  format version, 1      40  8  the end of the previous segment
 *      12  4  epoch                  48  8  highest seq in all earlier segments
 *      16  8  number of segment      56  4  salt
 *      24  8  bytes of segment      508  4  CRC-32C of 0..507
 *
 * Groups follow. Each commit writes a group. A group starts and ends at a block boundary of 512
 * bytes, so that a torn sector never damages the previous group. If necessary, a record of type 0
 * (filler) completes the last block. Records are aligned to 8 bytes:
 *
 *       0  4  CRC-32C of the rest with padding; the start value is the salt
 *       4  2  "KW"                   24  8  seq
 *       6  1  format version, 1      32  4  first block of the group
 *       7  1  type                   36  4  padding, 0
 *       8  4  length of data         40     data, then zeros to a multiple of 8
 *      12  4  epoch
 *      16  8  number of segment
 *
 * Valid. A record is valid if and only if its marks, lengths, segment and epoch are right, its
 * checksum matches, and its group is the group of the previous record or starts at this record. The
 * content of a segment is the longest run of valid records from byte 4096 on. In every segment
 * except the last, the run must end at the position in the next header page. In the last segment, a
 * valid record of a later group after the end of the run means damage. Other bytes there are a torn
 * tail. Recycled segments are full of stale records, and users may store bytes that look like
 * records, but neither has the right salt.
 *
 * Order. Spare: allocate blocks, write zeros, sync, rename, sync the directory
 * (base/wal/wal_segment.c). Begin: write the header page, sync. Commit: write the group, sync. Each
 * step depends only on the previous step:
 *
 *      crash before or in    state at the next start
 *      zeros of a spare      spare.new: removed
 *      name of a spare       the old or the new name: spare.new or a spare
 *      header page           a blank page: a spare. The previous segment is the last
 *      first group           a segment without records
 *      group or its sync     the whole group, its first records, or nothing. The group was never
 *                            acknowledged. Remaining records become durable first
 *                            (base/wal/wal_open.c)
 *      release               the oldest released segments are gone
 *
 * Every start begins a new segment. Its header page records the end of the previous segment, so a
 * torn tail is never overwritten and never read again. The same field makes a failed sync safe.
 * After a failed sync, the kernel may have dropped the dirty pages and may report the pages as
 * clean. So the old file stays as it is, the group goes from memory to a new segment, and the new
 * header page cuts off the uncertain bytes. A clean stop appends an empty group, so that even
 * damage to the last record is detected.
 *
 * Rejected. An end mark in each segment: after a failed sync, the mark would go to the same bad
 * file. A single file as a ring: no other file after a failed sync. Checksums of whole groups: a
 * bad sector would destroy a group of many writes. O_DIRECT: the page cache costs little at these
 * sizes, and file systems have different requirements. sync_file_range: the call does not flush the
 * cache of the drive.
 */

#include "base/clock.h"
#include "base/crc32c.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/wal/wal_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* Make a salt that users who store files cannot predict. Readers of the disk may know the salt. */
static uint32_t
new_salt(const struct wal *wal)
{
    const uint64_t seeds[] = { clock_ns(), clock_wall_ns(), wal->number, wal->args.epoch };

    return crc32c(0, seeds, sizeof seeds);
}

/* Abandon a segment that never began. No header page names the file; wal_release removes it. */
static enum outcome
abandon_unbegun(struct wal *wal, const char *act, struct report *report)
{
    const struct wal_file file = { wal->number, wal->args.segment_bytes };

    wal_files_add(&wal->garbage, file);
    return wal_abandon(wal, errno, act, report);
}

static enum outcome
begin_segment(struct wal *wal, struct report *report)
{
    char bytes[WAL_PAGE_BYTES];
    const struct wal_page page = {
        .version = WAL_VERSION,
        .epoch = wal->args.epoch,
        .salt = new_salt(wal),
        .segment = wal->number,
        .bytes = wal->args.segment_bytes,
        .previous = wal->good_segment,
        .previous_end = wal->good_end,
        .last_seq = wal->last_seq,
    };
    const enum outcome outcome = wal_spare_take(wal, &wal->fd, report);

    if (outcome != DONE)
        return outcome;
    wal->salt = page.salt;
    wal->offset = WAL_PAGE_BYTES;
    wal_page_put(bytes, &page);
    if (disk_write_all(wal->fd, bytes, sizeof bytes, 0) < 0)
        return abandon_unbegun(wal, "write the header of", report);
    if (disk->datasync(wal->fd) < 0)
        return abandon_unbegun(wal, "sync the header of", report);
    wal_files_add(&wal->chain, (struct wal_file){ wal->number, wal->args.segment_bytes });
    wal->good_segment = wal->number;
    wal->good_end = wal->offset;
    return DONE;
}

static enum outcome
mark_broken(struct wal *wal, struct report *report)
{
    wal->is_broken = true;
    wal->broken = *report;
    LOG(ERROR, "wal_broken", "reason=%s", log_quote(report->text));
    return RETRY;
}

/* Close the current segment. The next header page confirms its end. */
static void
end_segment(struct wal *wal)
{
    disk->close(wal->fd);
    wal->fd = -1;
    wal->number++;
    wal->offset = WAL_PAGE_BYTES;
}

/* Count the pending records from `from` on that fit into a segment after `offset`. */
static size_t
count_fitting(const struct wal *wal, size_t from, uint64_t offset)
{
    const uint64_t capacity = wal->args.segment_bytes - offset;
    uint64_t bytes = 0;
    size_t count = 0;

    while (from + count < wal->pending_count) {
        bytes += wal_record_bytes(wal->pending[from + count].length);
        if (wal_group_bytes(bytes) > capacity)
            break;
        count++;
    }
    return count;
}

/*
 * A group that is larger than a segment is written in parts. Allocate the segments for all parts
 * before the first one, because a full disk could not take the first parts back.
 */
static enum outcome
reserve_segments(struct wal *wal, size_t from, struct report *report)
{
    enum outcome outcome = DONE;

    for (size_t needed = 1; outcome == DONE && from < wal->pending_count; needed++) {
        if (wal->spares.count < needed)
            outcome = wal_prepare_all(wal, report);
        from += count_fitting(wal, from, WAL_PAGE_BYTES);
    }
    return outcome;
}

static enum outcome
write_pending(struct wal *wal, struct report *report)
{
    enum outcome outcome = DONE;

    while (outcome == DONE && wal->written_count < wal->pending_count) {
        size_t count;

        if (wal->fd < 0)
            outcome = begin_segment(wal, report);
        if (outcome != DONE)
            break;
        count = count_fitting(wal, wal->written_count, wal->offset);
        if (wal->written_count + count < wal->pending_count && wal->offset > WAL_PAGE_BYTES) {
            end_segment(wal); /* only an empty segment takes a part of a group */
            continue;
        }
        outcome = reserve_segments(wal, wal->written_count + count, report);
        if (outcome == DONE)
            outcome = wal_write_group(wal, wal->written_count, count, report);
        if (outcome == DONE)
            wal->written_count += count;
    }
    return outcome;
}

/*
 * Write the pending records. If a new segment cannot be created (no space), only this group fails,
 * because nothing was written. After a failed write or sync, a second segment gets a try.
 */
enum outcome
wal_commit(struct wal *wal, struct report *report)
{
    const unsigned failures = wal->failures;
    enum outcome outcome;

    if (wal->is_broken) {
        wal_forget_pending(wal);
        *report = wal->broken;
        return RETRY;
    }
    if (wal->pending_count == 0)
        return DONE;
    outcome = write_pending(wal, report);
    if (outcome != DONE && wal->failures > failures && !wal->is_broken) {
        outcome = write_pending(wal, report);
        if (outcome != DONE)
            mark_broken(wal, report);
    }
    if (outcome != DONE && wal->written_count > 0 && !wal->is_broken)
        mark_broken(wal, report); /* the log has the first records of a failed group */
    wal_forget_pending(wal);
    if (outcome != DONE)
        return RETRY;
    wal_prepare_more(wal);
    return DONE;
}

bool
wal_is_broken(const struct wal *wal)
{
    return wal->is_broken;
}

uint64_t
wal_segment(const struct wal *wal)
{
    return wal->number;
}

enum outcome
wal_rotate(struct wal *wal, struct report *report)
{
    if (wal->is_broken) {
        *report = wal->broken;
        return RETRY;
    }
    if (wal->fd >= 0 && wal->offset > WAL_PAGE_BYTES)
        end_segment(wal);
    return DONE;
}

uint64_t
wal_segment_bytes(const struct wal *wal)
{
    return wal->args.segment_bytes;
}

enum outcome
wal_resize(struct wal *wal, uint64_t segment_bytes, struct report *report)
{
    enum outcome outcome;

    if (segment_bytes == wal->args.segment_bytes)
        return DONE;
    outcome = wal_check_size(segment_bytes, report);
    if (outcome == DONE && wal->fd >= 0)
        end_segment(wal);
    while (outcome == DONE && wal->spares.count > 0)
        outcome = wal_file_remove(wal, wal->spares.at[--wal->spares.count].number, report);
    wal_prepare_stop(wal);
    if (outcome == DONE)
        wal->args.segment_bytes = segment_bytes;
    return outcome;
}

/* Recycle segments, oldest first. The last segment stays: it has the highest seq and the epoch. */
static enum outcome
release_chain(struct wal *wal, uint64_t before_segment, struct report *report)
{
    enum outcome outcome = DONE;

    while (wal->chain.count > 1 && wal->chain.at[0].number < before_segment) {
        outcome = wal_file_recycle(wal, wal->chain.at[0], report);
        if (outcome != DONE)
            break;
        wal_files_drop_first(&wal->chain);
    }
    return outcome;
}

static enum outcome
release_garbage(struct wal *wal, uint64_t before_segment, struct report *report)
{
    enum outcome outcome = DONE;

    while (wal->garbage.count > 0 && wal->garbage.at[0].number < before_segment) {
        outcome = wal_file_remove(wal, wal->garbage.at[0].number, report);
        if (outcome != DONE)
            break;
        wal_files_drop_first(&wal->garbage);
    }
    return outcome;
}

/*
 * Release old segments. To release the last segment, begin the next segment first. The older
 * segments have already freed space for the new file.
 */
enum outcome
wal_release(struct wal *wal, uint64_t before_segment, struct report *report)
{
    enum outcome outcome;

    if (before_segment > wal->number)
        before_segment = wal->number;
    outcome = release_garbage(wal, before_segment, report);
    if (outcome == DONE)
        outcome = release_chain(wal, before_segment, report);
    if (outcome != DONE || wal->fd >= 0 || wal->is_broken)
        return outcome;
    if (wal->chain.count == 0 || wal->chain.at[0].number >= before_segment)
        return DONE;
    outcome = begin_segment(wal, report);
    return outcome == DONE ? release_chain(wal, before_segment, report) : outcome;
}

static uint64_t
bytes_of(const struct wal_files *files)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < files->count; i++)
        bytes += files->at[i].bytes;
    return bytes;
}

uint64_t
wal_disk_bytes(const struct wal *wal)
{
    const uint64_t preparing = wal->preparing_fd < 0 ? 0 : wal->args.segment_bytes;

    return bytes_of(&wal->chain) + bytes_of(&wal->spares) + bytes_of(&wal->garbage) + preparing;
}

/* Mark a clean stop with an empty group. Without the mark, the next start assumes a crash. */
static void
mark_end(struct wal *wal)
{
    struct report ignored;

    if (wal->fd < 0 || wal->is_broken || wal->args.segment_bytes - wal->offset < WAL_BLOCK_BYTES)
        return;
    if (wal_write_group(wal, 0, 0, &ignored) != DONE)
        LOG(WARN, "wal_end_unmarked", "segment=%" PRIu64, wal->good_segment);
}

void
wal_close(struct wal **closed)
{
    struct wal *const wal = *closed;

    if (!wal)
        return;
    mark_end(wal);
    wal_prepare_stop(wal);
    if (wal->fd >= 0)
        disk->close(wal->fd);
    free(wal->chain.at);
    free(wal->spares.at);
    free(wal->garbage.at);
    free(wal->arena);
    free(wal->pending);
    free(wal->pieces);
    free(wal);
    *closed = NULL;
}
