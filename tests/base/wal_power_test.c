/*
 * A log on a disk that loses power repeatedly. Acknowledged records survive. A record that an open
 * has reported stays from then on. A record that an open did not report never comes back.
 */

#include "base/disk.h"
#include "base/fault/fault.h"
#include "base/log.h"
#include "base/wal/wal.h"
#include "tests/base/support/log_dir.h"
#include "tests/base/support/power.h"
#include "tests/check.h"

#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
enum { SEEDS = 100 };
#else
enum { SEEDS = 1500 };
#endif
enum { RESTARTS = 12, SEQS = 4000 };

enum record_state { UNUSED, UNCERTAIN, PRESENT, GONE };

static struct log_dir dir; /* only the list is used; the directory is on disk_power */
static struct wal *wal;
static struct report report;
static enum record_state states[SEQS];
static uint64_t segment_of[SEQS];
static uint64_t next_seq, released_before;

static size_t
length_of(uint64_t seq)
{
    return (size_t) (seq * 131 % 900);
}

static void
commit_some(void)
{
    const uint64_t first = next_seq;
    const uint64_t count = 1 + power_random(6);
    enum outcome outcome;

    for (uint64_t i = 0; i < count; i++) {
        check(next_seq < SEQS);
        states[next_seq] = UNCERTAIN;
        check(log_dir_append(wal, next_seq, length_of(next_seq), &report) == DONE);
        next_seq++;
    }
    outcome = wal_commit(wal, &report);
    for (uint64_t seq = first; seq < next_seq && outcome == DONE; seq++) {
        states[seq] = PRESENT;
        segment_of[seq] = wal_segment(wal);
    }
}

static void
do_something(void)
{
    const uint64_t choice = power_random(12);

    if (choice == 0)
        wal_rotate(wal, &report);
    else if (choice == 1) {
        const uint64_t before = wal_segment(wal) - power_random(2);

        released_before = before > released_before ? before : released_before;
        wal_release(wal, before, &report);
    } else
        commit_some();
}

static void
check_what_is_there(void)
{
    bool is_there[SEQS] = { false };

    for (size_t i = 0; i < dir.count; i++) {
        const uint64_t seq = dir.records[i].seq;

        check(seq > 0 && seq < next_seq && log_dir_is(&dir.records[i], seq, length_of(seq)));
        check(i == 0 || dir.records[i - 1].seq < seq);
        check(states[seq] != GONE);
        states[seq] = PRESENT;
        is_there[seq] = true;
        segment_of[seq] = dir.records[i].segment;
    }
    for (uint64_t seq = 1; seq < next_seq; seq++) {
        if (is_there[seq])
            continue;
        check(states[seq] != PRESENT || segment_of[seq] < released_before);
        states[seq] = GONE;
    }
}

/* Repeat a start that fails because of a power cut or a failed sync. */
static void
start(void)
{
    enum outcome outcome;

    for (;;) {
        if (power_random(3) == 0)
            power_off_after((unsigned) power_random(12));
        outcome = log_dir_open(&dir, &wal);
        if (outcome == DONE)
            break;
        check(dir.report.cause == CAUSE_IO);
        if (power_is_off() && power_random(3) > 0)
            power_restart_machine();
        else
            power_restart_process();
    }
    check_what_is_there();
}

static void
live_through(uint64_t seed, unsigned failing_one_in)
{
    power_new(seed);
    power_failing_syncs(failing_one_in);
    memset(states, 0, sizeof states);
    memset(segment_of, 0, sizeof segment_of);
    next_seq = 1;
    released_before = 0;
    dir.epoch = 0;
    for (int restart = 0; restart < RESTARTS; restart++) {
        const uint64_t steps = power_random(40);

        start();
        if (!power_is_off() && power_random(4) > 0)
            power_off_after((unsigned) power_random(60));
        for (uint64_t i = 0; i < steps && !power_is_off(); i++)
            do_something();
        if (power_random(8) > 0)
            power_off_after(0); /* else a clean stop */
        wal_close(&wal);
        if (power_random(3) > 0)
            power_restart_machine();
        else
            power_restart_process();
    }
}

static void
live_through_seeds(unsigned failing_one_in)
{
    const char *const seed = getenv("KNARR_TEST_SEED");

    log_setup((enum log_level)(LEVEL_ERROR + 1), 0);
    dir.fd = POWER_DIRECTORY;
    dir.segment_bytes = POWER_FILE_BYTES_MAX;
    dir.records = calloc(READ_RECORDS_MAX, sizeof *dir.records);
    check(dir.records);
    for (uint64_t i = seed ? strtoull(seed, NULL, 10) : 1; i <= SEEDS / sample_step(); i++) {
        live_through(i, failing_one_in);
        if (seed)
            break;
    }
    disk = &disk_real;
    free(dir.records);
}

static void
power_cuts_lose_no_committed_record(void)
{
    disk = &disk_power;
    live_through_seeds(0);
}

static void
power_cuts_with_failing_syncs_lose_no_committed_record(void)
{
    disk = &disk_power;
    live_through_seeds(25);
}

/* Run in a child process, because the first broken guarantee ends the process. */
static bool
is_missed(const char *site)
{
    const pid_t child = fork();
    char rule[64];
    int status;

    check(child >= 0);
    if (child == 0) {
        check(freopen("/dev/null", "w", stdout) && freopen("/dev/null", "w", stderr));
        snprintf(rule, sizeof rule, "site=%s do=skip", site);
        disk = &disk_power;
        fault_plan(rule);
        live_through_seeds(0);
        _exit(0);
    }
    check(waitpid(child, &status, 0) == child);
    return status != 0;
}

/* The sync in wal_prepare_more is not listed: it only spreads the wait of prepare_finish. */
static const struct {
    const char *function;
    const char *why;
} sites[] = {
    { "wal_write_group", "a group is acknowledged" },
    { "begin_segment", "a group must not be there without the header page in front of it" },
    { "prepare_finish", "a torn header page differs from damage by the size of the file" },
    { "rename_durably", "a group is acknowledged in a file that has no name yet" },
    { "wal_file_remove", "a later segment must not go before an earlier one" },
    { "list_files", "what is reported lies in a file whose name may still be lost" },
    { "rewrite_last_commit", "what is reported may be in the page cache only" },
};

static void
each_sync_is_necessary(void)
{
    for (size_t i = 0; i < sizeof sites / sizeof *sites; i++)
        if (!is_missed(sites[i].function)) {
            fprintf(stderr, "not missed: %s, %s\n", sites[i].function, sites[i].why);
            check(false);
        }
}

static const struct test tests[] = {
    { "power cuts lose no committed record", power_cuts_lose_no_committed_record },
    { "power cuts with failing syncs lose no committed record",
        power_cuts_with_failing_syncs_lose_no_committed_record },
    { "each sync is necessary", each_sync_is_necessary },
};

TEST_MAIN(tests)
