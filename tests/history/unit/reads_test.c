#include "tests/check.h"
#include "tests/history/replay/reads.h"
#include "tests/history/replay/replay_internal.h"
#include "tests/history/support/fixture.h"

/* Add a read of /a to the history. id 0: the file was absent. */
static void
reads(unsigned begin, unsigned end, unsigned min_seq, uint64_t id)
{
    char bytes[20], hash[33], line[128];

    payload_fill(id, 0, bytes, sizeof bytes);
    hash_print(bytes, sizeof bytes, hash);
    snprintf(line, sizeof line, "r %u %u %u %s %u %s /a", begin, end, min_seq, id ? "b1" : "-",
        id ? 20 : 0, id ? hash : "-");
    add_line(line);
}

static size_t
stale(void)
{
    fixture_replay();
    replay_run_until(&fixture.replay, UINT64_MAX);
    reads_check(&fixture.replay.tree, fixture.history, &fixture.violations);
    fixture_end();
    return fixture.violations.counts[RULE_STALE];
}

/* Begin a history: /a is written at 10-12 and at 20-22, and removed at 30-32. */
static void
begin(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 12 1 done 1 0 0 none");
    add_line("b 20 2 0 put 20 /a -");
    add_line("e 22 2 done 2 0 0 none");
    add_line("b 30 3 0 remove 0 /a -");
    add_line("e 32 3 done 3 0 0 none");
}

static void
a_read_returns_a_version_from_its_own_duration(void)
{
    static const struct {
        unsigned begin, end, min_seq, id;
        size_t stale;
        const char *why;
    } rows[] = {
        { 5, 6, 0, 0, 0, "nothing was there" },
        { 5, 6, 0, 1, 1, "it is not written yet" },
        { 5, 11, 0, 1, 0, "it was being written" },
        { 11, 11, 0, 0, 0, "it was not answered yet" },
        { 13, 14, 0, 1, 0, "it was written" },
        { 13, 14, 0, 0, 1, "it was written" },
        { 13, 21, 0, 2, 0, "it was being replaced" },
        { 21, 25, 0, 1, 0, "that was not answered yet" },
        { 23, 24, 0, 1, 1, "it was replaced" },
        { 23, 24, 0, 9, 1, "nobody wrote that" },
        { 33, 34, 0, 2, 1, "it was removed" },
        { 33, 34, 0, 0, 0, "it was removed" },
        { 33, 34, 1, 1, 0, "min_seq allows the first version" },
        { 33, 34, 1, 2, 0, "newer than min_seq" },
        { 33, 34, 2, 1, 1, "min_seq demands the second version" },
        { 33, 34, 3, 2, 1, "min_seq demands the removal" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin();
        reads(rows[i].begin, rows[i].end, rows[i].min_seq, rows[i].id);
        if (stale() != rows[i].stale)
            fprintf(stderr, "row %zu: %s\n", i, rows[i].why), exit(1);
    }
}

/* A read of a change counts, even if the change has no answer yet. */
static void
a_read_is_never_older_than_an_earlier_read(void)
{
    for (int is_after = 0; is_after <= 1; is_after++) {
        fixture_begin();
        add_line("b 10 1 0 put 20 /a -");
        add_line("e 12 1 done 1 0 0 none");
        add_line("b 20 2 0 put 20 /a -");
        reads(21, 23, 0, 2);
        reads(is_after ? 24 : 22, 25, 0, 1);
        add_line("e 30 2 done 2 0 0 none");
        check(stale() == (size_t) is_after);
    }
}

static void
a_read_may_show_an_unanswered_write_or_not(void)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("e 12 1 done 1 0 0 none");
    add_line("b 20 2 0 put 20 /a -");
    reads(25, 26, 0, 2);
    reads(27, 28, 0, 1);
    check(stale() == 0);
}

/* A removal is in progress. A second removal begins later and never gets an answer. */
static void
a_read_may_show_two_removals_from_the_start_of_the_first(void)
{
    for (unsigned begin = 15; begin <= 22; begin += 7) {
        fixture_begin();
        add_line("b 10 1 0 put 20 /a -");
        add_line("e 12 1 done 1 0 0 none");
        add_line("b 20 2 0 remove 0 /a -");
        reads(begin, begin + 3, 0, 0);
        add_line("b 30 3 0 remove 0 /a -");
        add_line("e 40 2 done 2 0 0 none");
        check(stale() == (begin == 15));
    }
}

/* A snapshot of the primary after a start defines the state. */
static void
a_snapshot_of_the_primary_binds_later_reads(void)
{
    for (uint64_t shown = 1; shown <= 2; shown++) {
        fixture_begin();
        add_line("b 10 1 0 put 20 /a -");
        add_line("e 12 1 done 1 0 0 none");
        add_line("b 20 2 0 put 20 /a -");
        add_line("m 25 kill");
        reads(40, 41, 0, 1);
        fixture_replay();
        add_payload(&fixture.primary, "/a", shown, 20);
        fixture_check_primary(30);
        reads_check(&fixture.replay.tree, fixture.history, &fixture.violations);
        fixture_end();
        check(fixture.violations.counts[RULE_STALE] == shown - 1);
    }
}

static const struct test tests[] = {
    { "a read returns a version from its own duration",
        a_read_returns_a_version_from_its_own_duration },
    { "a read is never older than an earlier read", a_read_is_never_older_than_an_earlier_read },
    { "a read may show an unanswered write or not", a_read_may_show_an_unanswered_write_or_not },
    { "a read may show two removals from the start of the first",
        a_read_may_show_two_removals_from_the_start_of_the_first },
    { "a snapshot of the primary binds later reads", a_snapshot_of_the_primary_binds_later_reads },
};

TEST_MAIN(tests)
