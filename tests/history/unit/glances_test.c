#include "tests/check.h"
#include "tests/history/replay/glances.h"
#include "tests/history/replay/replay_internal.h"
#include "tests/history/support/trial.h"

/* Add a read of /a to the history. id 0: the file was absent. */
static void
reads(unsigned begin, unsigned end, unsigned min_seq, uint64_t id)
{
    char bytes[20], hash[33], line[128];

    payload_fill(id, 0, bytes, sizeof bytes);
    hash_print(bytes, sizeof bytes, hash);
    snprintf(line, sizeof line, "r %u %u %u %s %u %s /a", begin, end, min_seq, id ? "b1" : "-",
        id ? 20 : 0, id ? hash : "-");
    says(line);
}

static size_t
stale(void)
{
    trial_replay();
    replay_run_until(&trial.replay, UINT64_MAX);
    glances_check(&trial.replay.world, trial.history, &trial.verdict);
    trial_end();
    return trial.verdict.counts[RULE_STALE];
}

/* Begin a history: /a is written at 10-12 and at 20-22, and removed at 30-32. */
static void
begin(void)
{
    trial_begin();
    says("b 10 1 0 put 20 /a -");
    says("e 12 1 done 1 0 0 none");
    says("b 20 2 0 put 20 /a -");
    says("e 22 2 done 2 0 0 none");
    says("b 30 3 0 remove 0 /a -");
    says("e 32 3 done 3 0 0 none");
}

static void
a_read_is_shown_what_there_was_while_it_lasted(void)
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
        { 33, 34, 1, 1, 0, "no more was asked for" },
        { 33, 34, 1, 2, 0, "more was shown than was asked for" },
        { 33, 34, 2, 1, 1, "the second was asked for" },
        { 33, 34, 3, 2, 1, "that it is removed was asked for" },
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
no_read_goes_behind_one_before(void)
{
    for (int is_after = 0; is_after <= 1; is_after++) {
        trial_begin();
        says("b 10 1 0 put 20 /a -");
        says("e 12 1 done 1 0 0 none");
        says("b 20 2 0 put 20 /a -");
        reads(21, 23, 0, 2);
        reads(is_after ? 24 : 22, 25, 0, 1);
        says("e 30 2 done 2 0 0 none");
        check(stale() == (size_t) is_after);
    }
}

static void
what_had_no_answer_may_be_shown_or_not(void)
{
    trial_begin();
    says("b 10 1 0 put 20 /a -");
    says("e 12 1 done 1 0 0 none");
    says("b 20 2 0 put 20 /a -");
    reads(25, 26, 0, 2);
    reads(27, 28, 0, 1);
    check(stale() == 0);
}

/* A removal is in progress. A second removal begins later and never gets an answer. */
static void
what_two_did_may_be_shown_since_the_first_began(void)
{
    for (unsigned begin = 15; begin <= 22; begin += 7) {
        trial_begin();
        says("b 10 1 0 put 20 /a -");
        says("e 12 1 done 1 0 0 none");
        says("b 20 2 0 remove 0 /a -");
        reads(begin, begin + 3, 0, 0);
        says("b 30 3 0 remove 0 /a -");
        says("e 40 2 done 2 0 0 none");
        check(stale() == (begin == 15));
    }
}

/* A snapshot of the primary after a start defines the state. */
static void
what_the_primary_showed_is_shown_from_then_on(void)
{
    for (uint64_t shown = 1; shown <= 2; shown++) {
        trial_begin();
        says("b 10 1 0 put 20 /a -");
        says("e 12 1 done 1 0 0 none");
        says("b 20 2 0 put 20 /a -");
        says("m 25 kill");
        reads(40, 41, 0, 1);
        trial_replay();
        hold_payload(&trial.primary, "/a", shown, 20);
        trial_see_primary(30);
        glances_check(&trial.replay.world, trial.history, &trial.verdict);
        trial_end();
        check(trial.verdict.counts[RULE_STALE] == shown - 1);
    }
}

static const struct test tests[] = {
    { "a read is shown what there was while it lasted",
        a_read_is_shown_what_there_was_while_it_lasted },
    { "no read goes behind one before", no_read_goes_behind_one_before },
    { "what had no answer may be shown or not", what_had_no_answer_may_be_shown_or_not },
    { "what two did may be shown since the first began",
        what_two_did_may_be_shown_since_the_first_began },
    { "what the primary showed is shown from then on",
        what_the_primary_showed_is_shown_from_then_on },
};

TEST_MAIN(tests)
