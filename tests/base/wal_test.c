#include "base/wal/wal.h"

#include "base/clock.h"
#include "base/crc32c.h"
#include "base/disk.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/memory.h"
#include "tests/base/support/log_dir.h"
#include "tests/check.h"

#include <fcntl.h>
#include <unistd.h>

enum { SMALL = 64 << 10, LARGE = 8 << 20 };

static struct log_dir dir;
static struct wal *wal;
static struct report report;

static void
begin(uint64_t segment_bytes)
{
    log_setup((enum log_level)(LEVEL_ERROR + 1), 0); /* refusals are expected here */
    log_dir_make(&dir, segment_bytes);
    check(log_dir_open(&dir, &wal) == DONE);
}

static void
end(void)
{
    wal_close(&wal);
    log_dir_drop(&dir);
}

static void
put(uint64_t seq, size_t length)
{
    check(log_dir_append(wal, seq, length, &report) == DONE);
    check(wal_commit(wal, &report) == DONE);
}

static void
reopen(void)
{
    wal_close(&wal);
    check(log_dir_open(&dir, &wal) == DONE);
}

static size_t
length_of(uint64_t seq)
{
    return (size_t) (seq * 37 % 700);
}

/* The log has exactly the records from `first` to `last`. */
static void
check_history(uint64_t first, uint64_t last)
{
    check(dir.count == last - first + 1);
    check(dir.found.records == dir.count);
    for (size_t i = 0; i < dir.count; i++)
        check(log_dir_is(&dir.records[i], first + i, length_of(first + i)));
}

static void
an_empty_log_has_nothing(void)
{
    begin(SMALL);
    check(dir.count == 0 && dir.found.records == 0 && dir.found.last_segment == 0);
    check(wal_segment(wal) == 1);
    check(wal_commit(wal, &report) == DONE);
    reopen();
    check(dir.count == 0);
    end();
}

static void
committed_records_are_read_back(void)
{
    static const size_t lengths[] = { 0, 1, 7, 8, 9, 471, 472, 473, 512, 1023, 1024, 1025, 1600,
        5000, 65536, 1 << 20, WAL_RECORD_MAX };
    const size_t count = sizeof lengths / sizeof *lengths;

    begin(LARGE);
    for (size_t i = 0; i < count; i++)
        put(i + 1, lengths[i]);
    for (size_t i = 0; i < count; i++)
        check(log_dir_append(wal, count + i + 1, lengths[i], &report) == DONE);
    check(wal_pending_bytes(wal) > WAL_RECORD_MAX);
    check(wal_commit(wal, &report) == DONE);
    check(wal_pending_bytes(wal) == 0);
    reopen();
    check(dir.count == 2 * count);
    for (size_t i = 0; i < 2 * count; i++)
        check(log_dir_is(&dir.records[i], i + 1, lengths[i % count]));
    check(dir.found.last_seq == 2 * count && dir.found.torn_bytes == 0);
    check(dir.found.last_epoch == 1);
    end();
}

static void
uncommitted_records_are_not_read_back(void)
{
    begin(SMALL);
    put(1, length_of(1));
    check(log_dir_append(wal, 2, 10, &report) == DONE);
    reopen();
    check_history(1, 1);
    end();
}

static void
a_record_that_is_too_long_is_refused(void)
{
    begin(LARGE);
    check(log_dir_append(wal, 1, WAL_RECORD_MAX + 1, &report) == REFUSED);
    check(report.cause == CAUSE_TOO_LARGE && wal_pending_bytes(wal) == 0);
    end();
    begin(SMALL);
    check(log_dir_append(wal, 1, SMALL, &report) == REFUSED);
    check(report.cause == CAUSE_TOO_LARGE);
    end();
}

static void
a_full_segment_is_followed_by_the_next(void)
{
    const uint64_t last = 2000;

    begin(SMALL);
    for (uint64_t seq = 1; seq <= last; seq++) {
        check(log_dir_append(wal, seq, length_of(seq), &report) == DONE);
        if (seq % 7 == 0)
            check(wal_commit(wal, &report) == DONE);
    }
    check(wal_commit(wal, &report) == DONE);
    check(wal_segment(wal) > 10);
    reopen();
    check_history(1, last);
    check(dir.found.first_segment == 1 && dir.found.last_segment + 1 == wal_segment(wal));
    end();
}

static void
a_group_larger_than_a_segment_spans_several(void)
{
    begin(SMALL);
    put(1, length_of(1));
    for (uint64_t seq = 2; seq <= 1000; seq++)
        check(log_dir_append(wal, seq, length_of(seq), &report) == DONE);
    check(wal_commit(wal, &report) == DONE);
    reopen();
    check_history(1, 1000);
    end();
}

static void
every_open_begins_a_segment(void)
{
    begin(SMALL);
    for (uint64_t seq = 1; seq <= 100; seq++) {
        put(seq, length_of(seq));
        check(wal_segment(wal) == seq);
        if (seq % 3 == 0) {
            log_dir_kill(&wal);
            check(log_dir_open(&dir, &wal) == DONE);
        } else {
            reopen();
        }
        check_history(1, seq);
        check(dir.records[seq - 1].segment == seq && dir.records[seq - 1].epoch == seq);
    }
    end();
}

static void
an_epoch_that_does_not_go_up_is_refused(void)
{
    begin(SMALL);
    put(1, 10);
    wal_close(&wal);
    dir.epoch = 0;
    check(log_dir_open(&dir, &wal) == REFUSED);
    check(!wal && dir.report.cause == CAUSE_CONFLICT && dir.found.last_epoch == 1);
    check(dir.count == 0);
    check(log_dir_open(&dir, &wal) == DONE);
    end();
}

static void
rotation_closes_the_segment(void)
{
    begin(SMALL);
    put(1, length_of(1));
    check(wal_rotate(wal, &report) == DONE);
    check(wal_segment(wal) == 2);
    check(wal_rotate(wal, &report) == DONE); /* the segment is still empty */
    check(wal_segment(wal) == 2);
    put(2, length_of(2));
    reopen();
    check_history(1, 2);
    check(dir.records[0].segment == 1 && dir.records[1].segment == 2);
    end();
}

static void
released_segments_are_gone_and_reused(void)
{
    uint64_t seq = 1;
    uint64_t kept_from = 0;

    begin(SMALL);
    for (int round = 0; round < 40; round++) {
        kept_from = seq;
        for (int i = 0; i < 10; i++, seq++)
            put(seq, length_of(seq));
        check(wal_release(wal, wal_segment(wal), &report) == DONE);
        check(wal_disk_bytes(wal) <= 4 * SMALL);
        check(wal_rotate(wal, &report) == DONE);
    }
    reopen();
    check_history(kept_from, seq - 1);
    check(wal_release(wal, wal_segment(wal), &report) == DONE);
    reopen();
    check(dir.count == 0);
    check(dir.found.last_seq == seq - 1); /* outlives the records */
    end();
}

static void
a_filled_log_can_be_released_step_by_step(void)
{
    uint64_t last;

    begin(SMALL);
    for (uint64_t seq = 1; seq <= 1000; seq++)
        put(seq, length_of(seq));
    last = wal_segment(wal);
    for (uint64_t segment = 1; segment <= last; segment += 2) {
        check(wal_release(wal, segment, &report) == DONE);
        reopen();
        check(dir.found.first_segment == segment);
        check_history(dir.records[0].seq, 1000);
    }
    end();
}

static void
stale_bytes_of_a_recycled_segment_are_not_read(void)
{
    begin(SMALL);
    for (uint64_t seq = 1; seq <= 400; seq++)
        put(seq, 100);
    check(wal_rotate(wal, &report) == DONE);
    check(wal_release(wal, wal_segment(wal), &report) == DONE);
    for (uint64_t seq = 401; seq <= 410; seq++) {
        put(seq, 100); /* overwrites records of equal length and position */
        log_dir_kill(&wal);
        check(log_dir_open(&dir, &wal) == DONE);
        check(dir.count > 0 && dir.found.torn_bytes == 0);
        check(dir.records[0].seq == 401 && dir.records[dir.count - 1].seq == seq);
    }
    end();
}

static void
a_sync_that_fails_once_moves_the_group(void)
{
    begin(SMALL);
    put(1, length_of(1));
    fault_plan("call=datasync when=1 do=EIO");
    put(2, length_of(2));
    check(fault_count("fired") == 1);
    fault_plan(NULL);
    check(wal_segment(wal) == 2);
    put(3, length_of(3));
    log_dir_kill(&wal);
    check(log_dir_open(&dir, &wal) == DONE);
    check_history(1, 3);
    check(dir.records[1].segment == 2);
    end();
}

static void
a_sync_that_keeps_failing_breaks_the_log(void)
{
    struct report later;

    begin(SMALL);
    put(1, length_of(1));
    fault_plan("call=datasync when=1+ do=EIO");
    check(log_dir_append(wal, 2, 10, &report) == DONE);
    check(wal_commit(wal, &report) == RETRY);
    check(report.cause == CAUSE_IO);
    fault_plan("");
    check(log_dir_append(wal, 3, 10, &later) == DONE);
    check(wal_commit(wal, &later) == RETRY);
    check(strcmp(report.text, later.text) == 0);
    check(wal_rotate(wal, &later) == RETRY);
    check(fault_count("write") == 0 && fault_count("datasync") == 0);
    fault_plan(NULL);
    reopen();
    check(dir.count >= 1 && log_dir_is(&dir.records[0], 1, length_of(1)));
    end();
}

enum { HISTORY = 300 };

/* The results of a run: the segment of each seq, or 0 after a failure. */
struct acknowledged {
    uint64_t segment_of[HISTORY + 1];
    uint64_t released_before;
};

static void
write_history(struct acknowledged *acknowledged)
{
    memset(acknowledged, 0, sizeof *acknowledged);
    for (uint64_t seq = 1; seq <= HISTORY; seq++) {
        check(log_dir_append(wal, seq, length_of(seq), &report) == DONE);
        if (wal_commit(wal, &report) == DONE)
            acknowledged->segment_of[seq] = wal_segment(wal);
        if (seq % 100 == 0) {
            acknowledged->released_before = wal_segment(wal) - 1;
            wal_release(wal, acknowledged->released_before, &report);
        }
    }
}

static void
check_acknowledged(const struct acknowledged *acknowledged)
{
    bool is_there[HISTORY + 1] = { false };

    for (size_t i = 0; i < dir.count; i++) {
        const uint64_t seq = dir.records[i].seq;

        check(seq >= 1 && seq <= HISTORY && log_dir_is(&dir.records[i], seq, length_of(seq)));
        check(i == 0 || dir.records[i - 1].seq < seq);
        is_there[seq] = true;
    }
    for (uint64_t seq = 1; seq <= HISTORY; seq++)
        if (acknowledged->segment_of[seq] > 0 &&
            acknowledged->segment_of[seq] >= acknowledged->released_before)
            check(is_there[seq]);
}

/* One step of the open, commits, rotations and releases fails. A crash follows. */
static void
fail_at(const char *what, unsigned long when, bool *has_fired)
{
    struct acknowledged acknowledged;
    char plan[128];

    log_dir_make(&dir, SMALL);
    snprintf(plan, sizeof plan, "when=%lu do=%s", when, what);
    fault_plan(plan);
    if (log_dir_open(&dir, &wal) != DONE) {
        check(fault_count("fired") > 0);
        check(log_dir_open(&dir, &wal) == DONE);
    }
    write_history(&acknowledged);
    *has_fired = fault_count("fired") > 0;
    fault_plan(NULL);
    log_dir_kill(&wal);
    check(log_dir_open(&dir, &wal) == DONE);
    check_acknowledged(&acknowledged);
    end();
}

static void
a_failure_anywhere_loses_nothing_acknowledged(void)
{
    static const char *const ways[] = { "EIO", "ENOSPC", "short", "EIO-after", "EINTR" };

    log_setup((enum log_level)(LEVEL_ERROR + 1), 0);
    for (size_t way = 0; way < sizeof ways / sizeof *ways; way++) {
        bool has_fired = true;

        for (unsigned long when = 1; has_fired; when += when < 100 ? 1 : 7)
            fail_at(ways[way], when, &has_fired);
    }
}

static void
a_full_disk_fails_the_group_and_nothing_more(void)
{
    uint64_t seq = 1;

    begin(SMALL);
    fault_plan("call=allocate,create do=ENOSPC");
    while (log_dir_append(wal, seq, 600, &report) == DONE && wal_commit(wal, &report) == DONE)
        seq++;
    check(report.cause == CAUSE_NO_SPACE && seq > 10);
    check(log_dir_append(wal, seq, 600, &report) == DONE);
    check(wal_commit(wal, &report) == RETRY);
    fault_plan(NULL); /* the disk has space again */
    check(log_dir_append(wal, seq, 600, &report) == DONE);
    check(wal_commit(wal, &report) == DONE);
    reopen();
    check(dir.count == seq);
    for (uint64_t i = 0; i < seq; i++)
        check(log_dir_is(&dir.records[i], i + 1, 600));
    end();
}

/* The disk has room for the group's first segments, but not for its last one. */
static void
a_full_disk_takes_no_part_of_a_long_group(void)
{
    enum { RECORDS = 4 * SMALL / 600 };

    begin(SMALL);
    put(1, 600);
    fault_plan("call=allocate,create do=ENOSPC");
    for (uint64_t seq = 2; seq <= RECORDS; seq++)
        check(log_dir_append(wal, seq, 600, &report) == DONE);
    check(wal_commit(wal, &report) == RETRY && report.cause == CAUSE_NO_SPACE);
    check(!wal_is_broken(wal));
    fault_plan(NULL);
    for (uint64_t seq = 2; seq <= RECORDS; seq++)
        check(log_dir_append(wal, seq, 600, &report) == DONE);
    check(wal_commit(wal, &report) == DONE);
    reopen();
    check(dir.count == RECORDS);
    end();
}

static void
one_commit_is_one_write_and_one_sync(void)
{
    begin(LARGE);
    put(1, 10);
    for (uint64_t seq = 2; !wal_pending_bytes(wal) || seq < 40; seq++)
        check(log_dir_append(wal, seq, 1000 * seq, &report) == DONE);
    fault_plan("call=datasync path=0000000000000001.wal;");
    check(wal_commit(wal, &report) == DONE);
    check(fault_count("matched") == 1);
    fault_plan(NULL);
    end();
}

static void
both_ways_to_a_checksum_agree(void)
{
    char bytes[300];

    check(crc32c(0, "123456789", 9) == 0xe3069283); /* the check value of CRC-32C */
    log_dir_fill(bytes, 1, sizeof bytes);
    for (size_t from = 0; from < 9; from++)
        for (size_t length = 0; length + from <= sizeof bytes; length++) {
            const uint32_t whole = crc32c(7, bytes + from, length);

            check(whole == crc32c_by_table(7, bytes + from, length));
            check(whole ==
                crc32c(crc32c(7, bytes + from, length / 2), bytes + from + length / 2,
                    length - length / 2));
        }
}

/* The first change finds an empty segment, and the later changes find a spare. */
static void
segments_change_their_size(void)
{
    static const uint64_t sizes[] = { 2 * SMALL, SMALL, 3 * SMALL };
    uint64_t seq = 0;

    begin(SMALL);
    check(wal_resize(wal, SMALL + 1, &report) == REFUSED);
    for (size_t i = 0; i < 3; i++) {
        check(wal_resize(wal, sizes[i], &report) == DONE);
        check(log_dir_append(wal, seq + 1, sizes[i], &report) == REFUSED);
        for (int count = 0; count < 40; count++, seq++)
            put(seq + 1, length_of(seq + 1));
    }
    reopen();
    check_history(1, seq);
    end();
}

static const struct test tests[] = {
    { "segments change their size", segments_change_their_size },
    { "an empty log has nothing", an_empty_log_has_nothing },
    { "committed records are read back", committed_records_are_read_back },
    { "uncommitted records are not read back", uncommitted_records_are_not_read_back },
    { "a record that is too long is refused", a_record_that_is_too_long_is_refused },
    { "a full segment is followed by the next", a_full_segment_is_followed_by_the_next },
    { "a group larger than a segment spans several", a_group_larger_than_a_segment_spans_several },
    { "every open begins a segment", every_open_begins_a_segment },
    { "an epoch that does not go up is refused", an_epoch_that_does_not_go_up_is_refused },
    { "rotation closes the segment", rotation_closes_the_segment },
    { "released segments are gone and reused", released_segments_are_gone_and_reused },
    { "a filled log can be released step by step", a_filled_log_can_be_released_step_by_step },
    { "stale bytes of a recycled segment are not read",
        stale_bytes_of_a_recycled_segment_are_not_read },
    { "a sync that fails once moves the group", a_sync_that_fails_once_moves_the_group },
    { "a sync that keeps failing breaks the log", a_sync_that_keeps_failing_breaks_the_log },
    { "a failure anywhere loses nothing acknowledged",
        a_failure_anywhere_loses_nothing_acknowledged },
    { "a full disk fails the group and nothing more",
        a_full_disk_fails_the_group_and_nothing_more },
    { "a full disk takes no part of a long group", a_full_disk_takes_no_part_of_a_long_group },
    { "one commit is one write and one sync", one_commit_is_one_write_and_one_sync },
    { "both ways to a checksum agree", both_ways_to_a_checksum_agree },
};

TEST_MAIN(tests)
