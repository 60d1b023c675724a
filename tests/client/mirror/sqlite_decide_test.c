/*
 * sqlite_decide_test - tables for the decisions about a database, and the steps for all possible facts.
 */
#include "client/mirror/sqlite/decide.h"
#include "tests/check.h"

#include <string.h>

static void
expect_row(const char *why, bool holds)
{
    if (!holds)
        fprintf(stderr, "row: %s\n", why);
    check(holds);
}

static void
a_reading_counts_if_a_kill_could_have_left_it(void)
{
    static const struct {
        const char *why;
        struct reading_facts facts;
        bool counts;
    } rows[] = {
        { "nothing has changed", {}, true },
        { "a checkpoint or a commit has written NAME", { .main_has_changed = true }, false },
        { "the WAL has begun anew", { .wal_has_new_header = true }, false },
        { "a transaction has begun, but has not touched NAME", { .journal_has_changed = true },
            true },
        { "a transaction rests, or its program is dead", { .journal_was_hot = true }, true },
        { "a hot journal may be torn", { .journal_was_hot = true, .journal_has_changed = true },
            false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, sqlite_reading_counts(rows[i].facts) == rows[i].counts);
}

#define NEW .is_local = true
#define CHANGED NEW, .is_stored = true
#define EQUAL CHANGED, .is_equal = true
#define GONE .is_stored = true

static void
the_steps_put_no_old_log_beside_a_new_database(void)
{
    static const struct {
        const char *why;
        struct part_facts parts[DATABASE_PARTS];
        const char *steps; /* Bridge, Empty, Send or Remove, and wal, journal, shm or main */
    } rows[] = {
        { "a first copy", { [PART_MAIN] = { NEW }, [PART_WAL] = { NEW }, [PART_SHM] = { NEW } },
            "SmSwSs" },
        { "nothing is new", { [PART_MAIN] = { EQUAL }, [PART_WAL] = { EQUAL } }, "" },
        { "only the log has changed", { [PART_MAIN] = { EQUAL }, [PART_WAL] = { CHANGED } }, "Sw" },
        { "a checkpoint", { [PART_MAIN] = { CHANGED }, [PART_WAL] = { CHANGED } }, "BwSmSw" },
        { "a checkpoint of the same log", { [PART_MAIN] = { CHANGED }, [PART_WAL] = { EQUAL } },
            "BwSmSw" },
        { "a close", { [PART_MAIN] = { CHANGED }, [PART_WAL] = { GONE }, [PART_SHM] = { GONE } },
            "BwSmRwRs" },
        { "a commit", { [PART_MAIN] = { CHANGED }, [PART_JOURNAL] = { GONE } }, "EjSmRj" },
        { "an empty log is harmless",
            { [PART_MAIN] = { CHANGED }, [PART_JOURNAL] = { EQUAL, .is_stored_empty = true } },
            "Sm" },
        { "the same bytes keep their log",
            { [PART_MAIN] = { EQUAL, .needs_upload = true }, [PART_WAL] = { EQUAL } }, "Sm" },
        { "an excluded log stays, but without its pages",
            { [PART_MAIN] = { CHANGED }, [PART_WAL] = { GONE, .is_excluded = true } }, "BwSmEw" },
        { "a protected NAME holds the log",
            { [PART_MAIN] = { CHANGED, .is_protected = true }, [PART_WAL] = { NEW } }, "held" },
        { "a protected log holds NAME",
            { [PART_MAIN] = { CHANGED }, [PART_WAL] = { GONE, .is_protected = true } }, "held" },
        { "a new log destroys nothing",
            { [PART_MAIN] = { EQUAL, .is_protected = true },
                [PART_WAL] = { NEW, .is_protected = true } },
            "Sw" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct sqlite_steps steps = sqlite_decide_steps(rows[i].parts);
        char text[4 * DATABASE_PARTS + 1] = "";

        for (size_t k = 0; k < steps.count; k++) {
            text[2 * k] = "BESR"[steps.at[k].action];
            text[2 * k + 1] = "wjsm"[steps.at[k].part];
        }
        expect_row(rows[i].why, strcmp(steps.is_held ? "held" : text, rows[i].steps) == 0);
    }
}

enum { FACT_BITS = 5 };

/* False: no files have these facts. */
static bool
unpack(unsigned bits, struct part_facts *facts)
{
    *facts = (struct part_facts){ .is_local = bits & 1,
        .is_stored = bits & 2,
        .is_stored_empty = bits & 4,
        .is_equal = bits & 8,
        .needs_upload = bits & 16 };
    return (facts->is_stored || !facts->is_stored_empty) &&
        (!facts->is_equal || (facts->is_local && facts->is_stored));
}

/* Follow the server's files, each of which belongs to the old set, to the new one, or to both. */
static void
check_steps(const struct part_facts parts[static DATABASE_PARTS])
{
    enum { OLD_SET = 1, NEW_SET = 2, BOTH = 3 };
    const struct sqlite_steps steps = sqlite_decide_steps(parts);
    const unsigned sent_main = parts[PART_MAIN].is_equal ? BOTH : NEW_SET;
    unsigned sets[DATABASE_PARTS];
    bool is_current[DATABASE_PARTS];

    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        sets[part] = parts[part].is_stored && !parts[part].is_stored_empty ? OLD_SET : BOTH;
        is_current[part] = parts[part].is_local ? parts[part].is_equal : !parts[part].is_stored;
    }
    sets[PART_MAIN] = parts[PART_MAIN].is_equal ? BOTH : OLD_SET;
    for (const struct sqlite_step *step = steps.at; step < steps.at + steps.count; step++) {
        sets[step->part] = step->part == PART_MAIN ? sent_main
            : step->action == SQLITE_SEND          ? NEW_SET
                                                   : BOTH;
        is_current[step->part] = step->action == SQLITE_SEND || step->action == SQLITE_REMOVE;
        if (step->part == PART_WAL && step->action != SQLITE_BRIDGE) /* the old NAME needs it */
            check(sets[PART_MAIN] & NEW_SET);
        check(sets[PART_MAIN] & sets[PART_WAL]);
        check(sets[PART_MAIN] & sets[PART_JOURNAL]);
    }
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        check(is_current[part]);
}

static void
every_step_leaves_a_set_that_fits(void)
{
    for (unsigned bits = 0; bits < 1U << FACT_BITS * DATABASE_PARTS; bits++) {
        struct part_facts parts[DATABASE_PARTS];
        bool is_possible = true;

        for (enum database_part part = 0; part < DATABASE_PARTS && is_possible; part++)
            is_possible = unpack(bits >> FACT_BITS * part, &parts[part]);
        if (is_possible && parts[PART_MAIN].is_local)
            check_steps(parts);
    }
}

static void
a_busy_database_is_named_after_an_hour(void)
{
    static const struct {
        const char *why;
        struct busy_facts facts;
        bool is_named;
    } rows[] = {
        { "the next attempt may succeed", { .busy_ms = 3599999 }, false },
        { "an hour has passed", { .busy_ms = 3600000 }, true },
        { "`wait` must not say OK", { .is_awaited = true }, true },
        { "only a good copy ends the problem", { .is_named = true }, true },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect_row(rows[i].why, sqlite_names_busy(rows[i].facts) == rows[i].is_named);
}

static const struct test tests[] = {
    { "a reading counts if a kill could have left it",
        a_reading_counts_if_a_kill_could_have_left_it },
    { "the steps put no old log beside a new database",
        the_steps_put_no_old_log_beside_a_new_database },
    { "every step leaves a set that fits", every_step_leaves_a_set_that_fits },
    { "a busy database is named after an hour", a_busy_database_is_named_after_an_hour },
};

TEST_MAIN(tests)
