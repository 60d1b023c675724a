#include "tests/check.h"
#include "tests/history/support/fixture.h"

#define PRIMARY (&fixture.primary)

static void
write_a(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 done 1 0 0 none");
}

static void
an_acknowledged_write_that_exists_is_no_violation(void)
{
    write_a();
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_is_valid());
}

static void
an_acknowledged_write_that_is_gone_is_lost(void)
{
    write_a();
    check(fixture_count(RULE_LOST) == 1);
}

static void
an_acknowledged_overwrite_that_went_back_is_lost(void)
{
    write_a();
    add_line("b 20 2 0 put 20 /a -");
    add_line("e 21 2 done 2 0 0 none");
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_count(RULE_LOST) == 1);
}

static void
an_overwrite_without_an_answer_may_be_there_or_not(void)
{
    for (uint64_t id = 1; id <= 2; id++) {
        write_a();
        add_line("b 20 2 0 put 20 /a -");
        add_payload(PRIMARY, "/a", id, 20);
        check(fixture_is_valid());
    }
}

static void
a_write_without_an_answer_is_there_whole_or_not_at_all(void)
{
    char bytes[20];

    write_a();
    add_line("b 20 2 0 put 20 /a -");
    payload_fill(2, 0, bytes, 10);
    payload_fill(1, 10, bytes + 10, 10);
    add_file(PRIMARY, "/a", bytes, 20);
    check(fixture_count(RULE_MIXED) == 1);
}

static void
a_write_whose_server_ended_cannot_happen_later(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("m 15 kill");
    add_line("m 16 start");
    add_line("b 20 2 0 put 20 /a -");
    add_line("e 21 2 done 2 0 0 none");
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_count(RULE_LOST) == 1);

    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("b 20 2 0 put 20 /a -");
    add_line("e 21 2 done 2 0 0 none");
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_is_valid());
}

static void
a_refused_write_must_not_be_there_and_a_missed_quorum_must(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 refused 0 0 0 is_a_directory");
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_count(RULE_FOREIGN) == 1);

    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 retry 1 1 0 sync_write_quorum");
    check(fixture_count(RULE_LOST) == 1);

    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 11 1 retry 0 0 0 io");
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_is_valid());
}

static void
an_acknowledged_removal_stays(void)
{
    write_a();
    add_line("b 20 2 0 remove 0 /a -");
    add_line("e 21 2 done 2 0 0 none");
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_count(RULE_RESURRECTED) == 1);

    write_a();
    add_line("b 20 2 0 remove 0 /a -");
    add_payload(PRIMARY, "/a", 1, 20);
    check(fixture_is_valid());
}

static void
appends_and_truncates_follow_the_bytes(void)
{
    char bytes[40] = { 0 };

    write_a();
    add_line("b 20 2 0 truncate 8 /a -");
    add_line("e 21 2 done 2 0 0 none");
    add_line("b 30 3 0 append 12 /a -");
    add_line("e 31 3 done 3 0 0 none");
    add_line("b 40 4 0 truncate 30 /a -");
    add_line("e 41 4 done 4 0 0 none");
    payload_fill(1, 0, bytes, 8);
    payload_fill(3, 0, bytes + 8, 12);
    add_file(PRIMARY, "/a", bytes, 30);
    check(fixture_is_valid());
}

static void
a_write_at_an_offset_keeps_the_other_bytes(void)
{
    char bytes[40] = { 0 };

    write_a();
    add_line("b 20 2 0 write_at 5 /a 10");
    add_line("e 21 2 done 2 0 0 none");
    add_line("b 30 3 0 write_at 8 /a 30");
    add_line("e 31 3 done 3 0 0 none");
    payload_fill(1, 0, bytes, 20);
    payload_fill(2, 0, bytes + 10, 5);
    payload_fill(3, 0, bytes + 30, 8);
    add_file(PRIMARY, "/a", bytes, 38);
    check(fixture_is_valid());

    write_a();
    add_line("b 20 2 0 write_at 5 /a 10");
    add_line("e 21 2 done 2 0 0 none");
    payload_fill(2, 0, bytes + 11, 5);
    add_file(PRIMARY, "/a", bytes, 20);
    check(fixture_count(RULE_MIXED) == 1);
}

static void
a_write_at_an_offset_makes_the_file(void)
{
    char bytes[13] = { 0 };

    fixture_begin();
    add_line("b 10 1 0 write_at 5 /b 8");
    add_line("e 11 1 done 1 0 0 none");
    payload_fill(1, 0, bytes + 8, 5);
    add_file(PRIMARY, "/b", bytes, 13);
    check(fixture_is_valid());
}

static void
an_append_happens_once(void)
{
    char bytes[40];

    write_a();
    add_line("b 20 2 0 append 10 /a -");
    payload_fill(1, 0, bytes, 20);
    payload_fill(2, 0, bytes + 20, 10);
    payload_fill(2, 0, bytes + 30, 10);
    add_file(PRIMARY, "/a", bytes, 40);
    check(fixture_count(RULE_MIXED) == 1);
}

static void
a_file_that_nobody_wrote_is_foreign(void)
{
    write_a();
    add_payload(PRIMARY, "/a", 1, 20);
    add_payload(PRIMARY, "/b", 1, 20);
    check(fixture_count(RULE_FOREIGN) == 1);
}

static void
a_write_creates_its_parent_directories(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /d/e/a -");
    add_line("e 11 1 done 1 0 0 none");
    add_directory(PRIMARY, "/d");
    add_directory(PRIMARY, "/d/e");
    add_payload(PRIMARY, "/d/e/a", 1, 20);
    check(fixture_is_valid());
}

static void
an_acknowledged_directory_that_is_gone_is_lost(void)
{
    fixture_begin();
    add_line("b 10 1 0 mkdir 0 /d -");
    add_line("e 11 1 done 1 0 0 none");
    check(fixture_count(RULE_LOST) == 1);
}

static void
a_snapshot_before_the_first_operation_is_the_initial_state(void)
{
    fixture_begin();
    add_line("b 10 1 0 remove 0 /x -");
    add_line("e 11 1 done 1 0 0 none");
    fixture_replay();
    add_payload(PRIMARY, "/x", 77, 20);
    add_payload(PRIMARY, "/y", 78, 20);
    fixture_check_primary(5);
    add_payload(PRIMARY, "/y", 78, 20);
    fixture_check_primary(UINT64_MAX);
    fixture_end();
    check(fixture.violations.total == 0);
}

static void
a_snapshot_decides_an_unanswered_write(void)
{
    write_a();
    add_line("b 20 2 0 put 20 /a -");
    add_line("m 25 kill");
    fixture_replay();
    add_payload(PRIMARY, "/a", 2, 20);
    fixture_check_primary(30);
    check(fixture.violations.total == 0);
    add_payload(PRIMARY, "/a", 1, 20);
    fixture_check_primary(UINT64_MAX);
    fixture_end();
    check(fixture.violations.counts[RULE_LOST] == 1);
}

static void
a_rename_of_a_missing_path_cannot_succeed(void)
{
    fixture_begin();
    add_line("b 10 1 0 rename 0 /a /b");
    add_line("e 11 1 done 1 0 0 none");
    check(fixture_count(RULE_IMPOSSIBLE) == 1);
}

static const struct test tests[] = {
    { "an acknowledged write that exists is no violation",
        an_acknowledged_write_that_exists_is_no_violation },
    { "an acknowledged write that is gone is lost", an_acknowledged_write_that_is_gone_is_lost },
    { "an acknowledged overwrite that went back is lost",
        an_acknowledged_overwrite_that_went_back_is_lost },
    { "an overwrite without an answer may be there or not",
        an_overwrite_without_an_answer_may_be_there_or_not },
    { "a write without an answer is there whole or not at all",
        a_write_without_an_answer_is_there_whole_or_not_at_all },
    { "a write whose server ended cannot happen later",
        a_write_whose_server_ended_cannot_happen_later },
    { "a refused write must not be there and a missed quorum must",
        a_refused_write_must_not_be_there_and_a_missed_quorum_must },
    { "an acknowledged removal stays", an_acknowledged_removal_stays },
    { "appends and truncates follow the bytes", appends_and_truncates_follow_the_bytes },
    { "a write at an offset keeps the other bytes", a_write_at_an_offset_keeps_the_other_bytes },
    { "a write at an offset makes the file", a_write_at_an_offset_makes_the_file },
    { "an append happens once", an_append_happens_once },
    { "a file that nobody wrote is foreign", a_file_that_nobody_wrote_is_foreign },
    { "a write creates its parent directories", a_write_creates_its_parent_directories },
    { "an acknowledged directory that is gone is lost",
        an_acknowledged_directory_that_is_gone_is_lost },
    { "a snapshot before the first operation is the initial state",
        a_snapshot_before_the_first_operation_is_the_initial_state },
    { "a snapshot decides an unanswered write", a_snapshot_decides_an_unanswered_write },
    { "a rename of a missing path cannot succeed", a_rename_of_a_missing_path_cannot_succeed },
};

TEST_MAIN(tests)
