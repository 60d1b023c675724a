/* What a backup answers to the reads and scans of others. */

#include "backends/place/aside.h"
#include "base/fault/fault.h"
#include "tests/actors/support/history_fixture.h"
#include "tests/check.h"

/* A read of /a takes a second, during which the backup does its other work. */
static enum outcome
read_slowly(struct backend *backend, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    if (strcmp(reading->path, "/a") == 0) {
        skipped_ns += SECOND_NS;
        for (int turn = 0; turn < 10; turn++)
            fiber_pause(fiber);
    }
    return backend_kind_find("local")->read(backend, fiber, reading, report);
}

/* The place is down, and its next probe is always due before the read has ended. */
static void
a_read_that_is_slower_than_the_probes_gets_its_answer(void)
{
    struct backend_kind slow = *backend_kind_find("local");

    begin();
    stop_backup();
    slow.read = read_slowly;
    backup_kind = &slow;
    fault_plan("call=syncfs do=EIO");
    start_backup();
    check(reported.is_down);
    check(ask_backup(ACCESS_READ, "/a") == DONE && strcmp(reported.read, "old") == 0);
    end_backup();
}

static uint64_t
count_unexplained_files(void)
{
    reported.unexplained_files = 0;
    count_bad_versions();
    return reported.unexplained_files;
}

/* After a recovery, the journal takes each unexplained file for one that the primary has lost. */
static void
a_scan_explains_a_second_name_whose_item_a_crash_has_lost(void)
{
    begin();
    offer_row(row_at(++position, "/d", MKDIR), NULL, plain);
    change("/d/f", "new");
    check(in_place("printf wrong >d/f" ASIDE_INFIX "1") && count_unexplained_files() == 0);
    check(in_place("printf lost >d/other") && count_unexplained_files() == 1);
    end_backup();
}

static const struct test tests[] = {
    { "a read that is slower than the probes gets its answer",
        a_read_that_is_slower_than_the_probes_gets_its_answer },
    { "a scan explains a second name whose item a crash has lost",
        a_scan_explains_a_second_name_whose_item_a_crash_has_lost },
};

TEST_MAIN(tests)
