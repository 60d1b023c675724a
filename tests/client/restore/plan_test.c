/*
 * plan_test - the table of restore.h row by row, and its invariants for all facts.
 */
#include "client/restore/plan.h"
#include "client/restore/restore.h"
#include "tests/check.h"

enum level { PLAIN, OVERWRITES, DELETES, LEVELS };

static struct plan_facts
with_level(struct plan_facts facts, enum level level)
{
    facts.has_time = true;
    facts.overwrites = level >= OVERWRITES;
    facts.deletes = level >= DELETES;
    return facts;
}

static void
each_option_means_one_thing(void)
{
    static const struct {
        const char *why;
        enum plan_entry then, now;
        enum plan_answer has_content;
        bool is_in_database, is_doubted;
        enum plan_action expected[LEVELS];
    } rows[] = {
        { "a missing file", PLAN_FILE, PLAN_ABSENT,
            .expected = { PLAN_CREATE, PLAN_CREATE, PLAN_CREATE } },
        { "a missing directory", PLAN_DIRECTORY, PLAN_ABSENT,
            .expected = { PLAN_CREATE, PLAN_CREATE, PLAN_CREATE } },
        { "the same bytes", PLAN_FILE, PLAN_FILE, PLAN_YES,
            .expected = { PLAN_KEEP, PLAN_KEEP, PLAN_KEEP } },
        { "other bytes", PLAN_FILE, PLAN_FILE, PLAN_NO,
            .expected = { PLAN_CHANGED, PLAN_REPLACE, PLAN_REPLACE } },
        { "a directory in the way has later files", PLAN_FILE, PLAN_DIRECTORY,
            .expected = { PLAN_BLOCKED, PLAN_BLOCKED, PLAN_REPLACE } },
        { "two directories", PLAN_DIRECTORY, PLAN_DIRECTORY,
            .expected = { PLAN_KEEP, PLAN_KEEP, PLAN_KEEP } },
        { "a file in the way", PLAN_DIRECTORY, PLAN_FILE,
            .expected = { PLAN_CHANGED, PLAN_REPLACE, PLAN_REPLACE } },
        { "a later file", PLAN_ABSENT, PLAN_FILE,
            .expected = { PLAN_NEWER, PLAN_NEWER, PLAN_TAKE_AWAY } },
        { "a later directory", PLAN_ABSENT, PLAN_DIRECTORY,
            .expected = { PLAN_IGNORE, PLAN_IGNORE, PLAN_TAKE_AWAY } },
        { "a file that may be older", PLAN_ABSENT, PLAN_FILE, .is_doubted = true,
            .expected = { PLAN_IGNORE, PLAN_IGNORE, PLAN_DOUBTED } },
        { "a file that had changed unseen", PLAN_FILE, PLAN_FILE, PLAN_NO, .is_doubted = true,
            .expected = { PLAN_CHANGED, PLAN_DOUBTED, PLAN_DOUBTED } },
        { "a later log changes its database", PLAN_ABSENT, PLAN_FILE, .is_in_database = true,
            .expected = { PLAN_CHANGED, PLAN_TAKE_AWAY, PLAN_TAKE_AWAY } },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        for (enum level level = PLAIN; level < LEVELS; level++) {
            const struct plan_facts facts = { .then = rows[i].then,
                .now = rows[i].now,
                .is_doubted = rows[i].is_doubted,
                .is_in_database = rows[i].is_in_database,
                .has_content = rows[i].has_content,
                .has_writer = PLAN_NO };
            const bool holds = plan_decide(with_level(facts, level)) == rows[i].expected[level];

            if (!holds)
                fprintf(stderr, "row: %s, at level %d\n", rows[i].why, level);
            check(holds);
        }
    }
}

static unsigned
next_digit(unsigned *number, unsigned base)
{
    const unsigned digit = *number % base;

    *number /= base;
    return digit;
}

static void
check_invariants(struct plan_facts facts)
{
    const enum plan_action action = plan_decide(facts);
    const bool destroys = plan_changes(action) && facts.now != PLAN_ABSENT;

    check(!destroys || facts.overwrites);
    check(!destroys || facts.now != PLAN_FILE || facts.has_writer == PLAN_NO);
    check(action != PLAN_TAKE_AWAY || facts.deletes || facts.is_in_database);
    check(action != PLAN_COMPARE || facts.has_content == PLAN_UNASKED);
    check(action != PLAN_FIND_WRITER || facts.has_writer == PLAN_UNASKED);
    check(facts.now != PLAN_ABSENT || facts.then == PLAN_ABSENT || action == PLAN_CREATE);
}

static void
no_facts_lead_to_a_change_that_nobody_has_asked_for(void)
{
    for (unsigned all = 0; all < 3 * 3 * 3 * 3 * LEVELS * 2 * 2 * 2; all++) {
        unsigned rest = all;
        struct plan_facts facts = with_level((struct plan_facts){}, next_digit(&rest, LEVELS));

        facts.then = next_digit(&rest, 3);
        facts.now = next_digit(&rest, 3);
        facts.has_content = next_digit(&rest, 3);
        facts.has_writer = next_digit(&rest, 3);
        facts.is_doubted = next_digit(&rest, 2);
        facts.is_in_database = next_digit(&rest, 2);
        facts.has_time = facts.overwrites || next_digit(&rest, 2);
        check_invariants(facts);
    }
}

static void
a_database_changes_as_a_whole_or_not_at_all(void)
{
    enum plan_action missing[] = { PLAN_CREATE, PLAN_IGNORE, PLAN_KEEP };
    enum plan_action changed[] = { PLAN_CREATE, PLAN_IGNORE, PLAN_CHANGED };
    enum plan_action used[] = { PLAN_TAKE_AWAY, PLAN_IGNORE, PLAN_KEEP };

    plan_join(missing, 3, false);
    plan_join(changed, 3, false);
    plan_join(used, 3, true);
    check(missing[0] == PLAN_CREATE);
    check(changed[0] == PLAN_CHANGED && changed[1] == PLAN_IGNORE);
    check(used[0] == PLAN_IN_USE && used[2] == PLAN_KEEP);
}

static void
no_count_of_files_excuses_a_difference(void)
{
    static const struct {
        const char *why;
        struct restore_result result;
        bool is_in_folder, expected;
    } rows[] = {
        { "all is back", { .counts = { [RESTORE_CREATED] = 1, [RESTORE_NEWER] = 9 } }, true, true },
        { "nothing differs", { .counts[RESTORE_UNCHANGED] = 1 }, false, true },
        { "the path is unknown", { .counts[RESTORE_NEWER] = 1 }, true, false },
        { "work since the accident",
            { .counts = { [RESTORE_CREATED] = 1, [RESTORE_CHANGED] = 99 } }, true, true },
        { "but not outside a folder",
            { .counts = { [RESTORE_CREATED] = 99, [RESTORE_CHANGED] = 1 } }, false, false },
        { "nor if nothing was missing", { .counts[RESTORE_CHANGED] = 1 }, true, false },
        { "nor if an alarm waits for it",
            { .counts = { [RESTORE_CREATED] = 99, [RESTORE_CHANGED] = 1, [RESTORE_AWAITED] = 1 } },
            true, false },
        { "one file is in use", { .counts = { [RESTORE_REPLACED] = 99, [RESTORE_IN_USE] = 1 } },
            true, false },
        { "one owner is not set",
            { .counts = { [RESTORE_CREATED] = 99, [RESTORE_NEEDS_ROOT] = 1 } }, true, false },
        { "paths may be missing", { .counts[RESTORE_CREATED] = 99, .is_uncertain = true }, true,
            false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const bool holds =
            restore_has_succeeded(&rows[i].result, rows[i].is_in_folder) == rows[i].expected;

        if (!holds)
            fprintf(stderr, "row: %s\n", rows[i].why);
        check(holds);
    }
}

static const struct test tests[] = {
    { "each option means one thing", each_option_means_one_thing },
    { "no facts lead to a change that nobody has asked for",
        no_facts_lead_to_a_change_that_nobody_has_asked_for },
    { "a database changes as a whole or not at all", a_database_changes_as_a_whole_or_not_at_all },
    { "no count of files excuses a difference", no_count_of_files_excuses_a_difference },
};

TEST_MAIN(tests)
