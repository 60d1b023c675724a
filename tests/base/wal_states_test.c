/*
 * Every possible state of a log after a power cut, for all workloads of a few steps. The test cuts
 * before each sync and after each step, with every subset of the unsynced changes on the disk. In
 * every state, the log opens and has the acknowledged records. The records that the log then
 * reports stay from then on.
 *
 * A longer run: KNARR_TEST_STEPS=7.
 */

#include "base/disk.h"
#include "base/log.h"
#include "base/wal/wal.h"
#include "tests/base/support/log_dir.h"
#include "tests/base/support/simdisk.h"
#include "tests/check.h"

#include <errno.h>
#include <fcntl.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
enum { STEPS = 4 };
#else
enum { STEPS = 6 };
#endif
enum { SEGMENT_BYTES = 8 << 10, STEPS_MAX = 8, PENDING_MAX = 16, LATER_SEQ = 1000 };

static struct log_dir dir, after; /* only the lists are used; the directory is on simdisk */
static struct wal *wal;
static struct report report;

static uint64_t appended, acknowledged;     /* the last seq */
static uint64_t first_of_segment, released; /* lower seqs may be missing */
static unsigned long long states, different;

static size_t
length_of(uint64_t seq)
{
    static const size_t lengths[] = { 100, 1300, 40, 500 };

    return lengths[seq % 4];
}

static enum outcome
open_log(struct log_dir *log, struct wal **opened)
{
    log->fd = disk->openat(AT_FDCWD, "/", O_RDONLY | O_DIRECTORY, 0);
    return log_dir_open(log, opened);
}

/* ---- a kill without a last write ------------------------------------------------------------- */

static ssize_t
refuse_write(int fd, const struct iovec *from, int count, off_t offset)
{
    (void) fd, (void) from, (void) count, (void) offset;
    errno = EIO;
    return -1;
}

static int
refuse_close(int fd)
{
    (void) fd;
    return 0;
}

static int
refuse_unlink(int dir_fd, const char *name, int flags)
{
    (void) dir_fd, (void) name, (void) flags;
    errno = EIO;
    return -1;
}

static const struct disk disk_gone = {
    .pwritev = refuse_write,
    .close = refuse_close,
    .unlinkat = refuse_unlink,
};

static void
forget(struct wal **forgotten)
{
    disk = &disk_gone;
    wal_close(forgotten);
    disk = &disk_sim;
}

/* ---- the state after a start ----------------------------------------------------------------- */

static void
check_records(void)
{
    for (size_t i = 0; i < after.count; i++) {
        const uint64_t seq = after.records[i].seq;

        check(log_dir_is(&after.records[i], seq, length_of(seq)));
        check(seq <= appended);
        check(i == 0 || seq == after.records[i - 1].seq + 1);
    }
    if (acknowledged < released)
        return;
    check(after.count > 0 && after.records[0].seq <= released);
    check(after.records[after.count - 1].seq >= acknowledged);
}

static void
start_again(void)
{
    struct wal *opened;
    size_t count;

    after.epoch = dir.epoch;
    check(open_log(&after, &opened) == DONE);
    check_records();
    count = after.count;
    check(log_dir_append(opened, LATER_SEQ, length_of(LATER_SEQ), &report) == DONE);
    check(wal_commit(opened, &report) == DONE);
    check(sim_cut(0));
    forget(&opened);
    check(open_log(&after, &opened) == DONE);
    check(after.count == count + 1 && after.records[count].seq == LATER_SEQ);
    check(log_dir_is(&after.records[count], LATER_SEQ, length_of(LATER_SEQ)));
    forget(&opened);
}

static void
cut_here(void)
{
    struct sim *const saved = sim_save();

    check(sim_pending() <= PENDING_MAX);
    sim_before_sync(NULL);
    sim_forget();
    for (uint64_t records = 0; records >> sim_pending() == 0; records++) {
        if (!sim_cut(records))
            continue;
        states++;
        if (sim_is_new()) {
            different++;
            start_again();
        }
        sim_back(saved);
    }
    sim_before_sync(cut_here);
    free(saved);
}

/* ---- workloads ------------------------------------------------------------------------ */

static void
commit(unsigned records)
{
    const uint64_t segment = wal_segment(wal), first = appended + 1;

    while (records-- > 0) {
        appended++;
        check(log_dir_append(wal, appended, length_of(appended), &report) == DONE);
    }
    check(wal_commit(wal, &report) == DONE);
    acknowledged = appended;
    if (wal_segment(wal) != segment)
        first_of_segment = first; /* a group that does not fit moves whole to the next segment */
}

static void
commit_one(void)
{
    commit(1);
}

static void
commit_two(void)
{
    commit(2);
}

static void
rotate(void)
{
    check(wal_rotate(wal, &report) == DONE);
    first_of_segment = appended + 1;
}

static void
release(void)
{
    released = first_of_segment;
    check(wal_release(wal, wal_segment(wal), &report) == DONE);
}

static void
stop_and_start(void)
{
    wal_close(&wal);
    check(open_log(&dir, &wal) == DONE);
    first_of_segment = appended + 1;
}

static void (*const steps[])(void) = { commit_one, commit_two, rotate, release, stop_and_start };
enum { STEP_KINDS = sizeof steps / sizeof *steps };

/* Cut only in the last step. The earlier steps are separate workloads. */
static void
run(const unsigned *chosen, unsigned count)
{
    sim_new();
    dir.epoch = 0;
    appended = acknowledged = 0;
    first_of_segment = released = 1;
    sim_before_sync(count == 0 ? cut_here : NULL);
    check(open_log(&dir, &wal) == DONE);
    for (unsigned i = 0; i < count; i++) {
        sim_before_sync(i + 1 == count ? cut_here : NULL);
        steps[chosen[i]]();
    }
    cut_here();
    sim_before_sync(NULL);
    forget(&wal);
}

/* A sample has all workloads that are at least two steps shorter than the longest. */
static void
run_all(unsigned *chosen, unsigned count, unsigned most)
{
    if (count + 2 <= most || is_in_sample())
        run(chosen, count);
    for (unsigned kind = 0; count < most && kind < STEP_KINDS; kind++) {
        chosen[count] = kind;
        run_all(chosen, count + 1, most);
    }
}

static void
no_state_after_a_power_cut_lacks_an_acknowledged_record(void)
{
    const char *const setting = getenv("KNARR_TEST_STEPS");
    const unsigned most = setting ? (unsigned) strtoul(setting, NULL, 10) : STEPS;
    unsigned chosen[STEPS_MAX];

    check(most <= STEPS_MAX);
    log_setup((enum log_level)(LEVEL_ERROR + 1), 0);
    disk = &disk_sim;
    dir.segment_bytes = after.segment_bytes = SEGMENT_BYTES;
    dir.records = calloc(READ_RECORDS_MAX, sizeof *dir.records);
    after.records = calloc(READ_RECORDS_MAX, sizeof *after.records);
    check(dir.records && after.records);
    run_all(chosen, 0, most);
    printf("   %llu states, %llu of them different\n", states, different);
    free(dir.records);
    free(after.records);
    disk = &disk_real;
}

static const struct test tests[] = {
    { "no state after a power cut lacks an acknowledged record",
        no_state_after_a_power_cut_lacks_an_acknowledged_record },
};

TEST_MAIN(tests)
