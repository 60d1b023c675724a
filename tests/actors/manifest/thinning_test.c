/* How long the past stays, as tables. */

#include "actors/manifest/thinning.h"

#include "actors/backup/core/decide.h"
#include "actors/backup/versions/prune.h"
#include "tests/check.h"

#define NOON (1000 * DAY_NS + 12 * HOUR_NS)

static void
expect(bool found, bool wanted, const char *reason)
{
    if (found != wanted)
        fprintf(stderr, "%s\n", reason);
    check(found == wanted);
}

/* A retention of 30 days, some hours after NOON. */
static struct retention
after(unsigned hours, bool is_full)
{
    return (struct retention){ 30 * DAY_NS, NOON + hours * HOUR_NS, .is_full = is_full };
}

static void
the_time_of_use_skips_days_and_never_goes_back(void)
{
    check(thinning_use_between(NOON, NOON + HOUR_NS) == HOUR_NS);
    check(thinning_use_between(NOON, NOON + 400 * DAY_NS + HOUR_NS) == DAY_NS + HOUR_NS);
    check(thinning_use_between(NOON, NOON - HOUR_NS) == 0);
}

static void
a_claimed_time_counts_only_between_the_last_point_and_now(void)
{
    check(thinning_since_ns(15, 10, 20) == 15);
    check(thinning_since_ns(9, 10, 20) == 20);
    check(thinning_since_ns(21, 10, 20) == 20);
    check(thinning_since_ns(0, 0, 20) == 20);
}

static void
a_point_stays_by_the_period_that_has_ended_in_its_time(void)
{
    static const struct {
        uint64_t begin_ns, end_ns;
        unsigned hours;
        bool is_full, stays;
        const char *reason;
    } rows[] = {
        { NOON - DAY_NS, NOON, 719, true, true, "a day's end" },
        { NOON - DAY_NS, NOON, 720, false, false, "after the retention" },
        { NOON - 1, NOON, 47, true, true, "an hour's end" },
        { NOON - 1, NOON, 48, false, false, "after two days" },
        { NOON, NOON + SECOND_NS, 1, false, true, "any other point" },
        { NOON, NOON + SECOND_NS, 1, true, false, "without space" },
        { NOON, NOON + SECOND_NS, 2, false, false, "after an hour" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct retention r = after(rows[i].hours, rows[i].is_full);
        const uint64_t period_ns = thinning_period_ns(rows[i].begin_ns, rows[i].end_ns);

        expect(thinning_of_point(&r, period_ns, rows[i].end_ns) > r.now_ns, rows[i].stays,
            rows[i].reason);
    }
}

static void
the_first_and_last_versions_of_a_day_stay_for_the_retention(void)
{
    static const struct {
        struct version_facts facts;
        unsigned hours;
        bool is_full, stays;
        const char *reason;
    } rows[] = {
        { { NOON, .is_passed = true }, 0, false, true, "any version" },
        { { NOON, .is_passed = true }, 0, true, false, "without space" },
        { { NOON, .is_passed = true }, 1, false, false, "after an hour" },
        { { NOON, true, .is_first = true }, 719, true, true, "a first version" },
        { { NOON, true, .is_first = true }, 720, false, false, "after the retention" },
        { { NOON, true, .is_last = true }, 2, true, true, "the last version so far" },
        { { NOON, true, .is_last = true }, 719, true, true, "a last version" },
        { { NOON, true, .is_left_out = true }, 719, true, true, "a recovery has left it out" },
        { { NOON, .is_passed = false }, 900, false, true, "a future point may have the row" },
        { { NOON, .is_passed = false }, 0, true, false, "a full place waits for no point" },
        { { NOON, .is_in_force = true }, 719, true, true, "but keeps its last point" },
        { { NOON, .is_in_force = true }, 720, true, false, "for the retention" },
        { { NOON, true, .is_first = true, .is_of_snapshot = true }, 0, false, false,
            "a snapshot has no time of its own" },
        { { NOON, .is_of_snapshot = true }, 900, false, true,
            "a future point may have the snapshot" },
        { { NOON, .is_of_snapshot = true }, 0, true, false, "a full place waits for no snapshot" },
        { { NOON, .is_in_force = true, .is_of_snapshot = true }, 719, true, true,
            "but keeps its last snapshot" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct retention r = after(rows[i].hours, rows[i].is_full);

        expect(thinning_of_version(&r, &rows[i].facts) > r.now_ns, rows[i].stays, rows[i].reason);
    }
}

static void
a_tombstone_stays_with_the_version_before(void)
{
    static const struct {
        struct tombstone_facts facts;
        unsigned hours;
        bool stays;
        const char *reason;
    } rows[] = {
        { { NOON, true, .ends_kept_row = true }, 900, true, "the version stays" },
        { { NOON, .is_passed = true }, 1, false, "a busy path" },
        { { NOON, .is_passed = false }, 900, true, "no point has the removal" },
        { { NOON, true, .is_newest = true }, 719, true, "the only trace of earlier versions" },
        { { NOON, true, .is_newest = true }, 720, false, "after the retention" },
        { { NOON, true, .is_oldest = true }, 719, true, "the only trace of the path's first life" },
        { { NOON, true, .is_oldest = true }, 720, false, "the oldest row, after the retention" },
        { { NOON, true, true, true, .is_of_snapshot = true }, 0, false, "a piece of a snapshot" },
        { { NOON, .is_of_snapshot = true }, 900, true, "no point has the removal of the piece" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct retention r = after(rows[i].hours, false);

        expect(thinning_of_tombstone(&r, &rows[i].facts) > r.now_ns, rows[i].stays, rows[i].reason);
    }
}

static void
no_retention_ends_during_a_loss(void)
{
    const struct version_facts last = { NOON, true, .is_last = true };
    const struct tombstone_facts newest = { NOON, true, .is_newest = true };
    struct retention r = after(900, false);

    for (int round = 0; round < 2; round++, r.is_suspended = true) {
        check((thinning_of_version(&r, &last) > r.now_ns) == r.is_suspended);
        check((thinning_of_tombstone(&r, &newest) > r.now_ns) == r.is_suspended);
        check((thinning_of_point(&r, DAY_NS, NOON) > r.now_ns) == r.is_suspended);
    }
    check(thinning_of_version(&r, &(struct version_facts){ NOON, .is_passed = true }) <= r.now_ns);
}

static void
a_copy_stays_if_an_old_row_may_need_it(void)
{
    static const struct {
        struct old_copy_facts facts;
        bool stays;
        const char *reason;
    } rows[] = {
        { { .has_old_row = true }, true, "an overwrite" },
        { { .is_repair = true }, false, "only a new key" },
        { { .has_old_row = true, .is_repair = true }, true, "a new key after a rename" },
        { { .has_prefixes = true }, true, "a log" },
        { { .is_unrecorded = true }, true, "after a crash" },
        { { true, .is_rewritten = true, .can_verify = true }, false, "the same content again" },
        { { true, .is_rewritten = true }, true, "only the server says so" },
        { { true, .is_rewritten = true, .is_repair = true }, false, "a damaged copy" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(decide_keeps_version(&rows[i].facts), rows[i].stays, rows[i].reason);
}

static void
a_prune_covers_only_its_tree_and_its_time(void)
{
    static const struct {
        const char *reason, *path, *origin;
        uint64_t end_ns;
        bool is_covered;
    } rows[] = {
        { "all paths", "", "/a/b", NOON, true },
        { "a later end", "", "/a/b", NOON + 1, false },
        { "the file", "/a/b", "/a/b", NOON, true },
        { "its tree", "/a", "/a/b", NOON, true },
        { "a longer name", "/a/b", "/a/bc", NOON, false },
        { "content of an unknown file", "/a", "", 0, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(prune_covers(&(struct prune_scope){ rows[i].path, .before_ns = NOON },
                   &(struct message_item){ .origin = view_of(rows[i].origin),
                       .end_ns = rows[i].end_ns }),
            rows[i].is_covered, rows[i].reason);
}

static void
lower_settings_apply_with_a_prune_of_all_that_they_do_not_keep(void)
{
    static const struct {
        const char *reason, *path;
        uint64_t age_days, keep_months;
        bool applies;
    } rows[] = {
        { "as old as the setting", "", 7, 0, true },
        { "older", "", 8, 0, false },
        { "only a directory", "/a", 0, 0, false },
        { "just beyond the months", "", 398, 12, true },
        { "further beyond", "", 399, 12, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        expect(prune_applies_settings(&(struct prune_scope){ rows[i].path,
                                          .before_ns = NOON - rows[i].age_days * DAY_NS },
                   7, rows[i].keep_months, NOON + 1),
            rows[i].applies, rows[i].reason);
}

/* NOON is on 27 September, and the point has ended four days later. */
static void
a_daily_point_stays_if_it_ends_its_month_or_has_a_first_copy(void)
{
    constexpr uint64_t OCTOBER = NOON + 4 * DAY_NS;
    constexpr uint64_t NO_LIMIT = UINT64_MAX;
    static const struct {
        const char *reason;
        uint64_t next_ns, keep_months, limit_ns, days;
        bool is_first_copy, stays;
    } rows[] = {
        { "the last of its month", OCTOBER, 12, NO_LIMIT, 366, false, true },
        { "after a year", OCTOBER, 12, NO_LIMIT, 367, false, false },
        { "another follows in its month", NOON + DAY_NS, 12, NO_LIMIT, 30, false, false },
        { "the same month of the next year", NOON + 365 * DAY_NS, 12, NO_LIMIT, 30, false, true },
        { "the clock has gone back", DAY_NS, 12, NO_LIMIT, 30, false, true },
        { "no months", OCTOBER, 0, NO_LIMIT, 0, true, false },
        { "a first copy", NOON + DAY_NS, 12, NO_LIMIT, 370, true, true },
        { "a first copy after its month", NOON + DAY_NS, 12, NO_LIMIT, 371, true, false },
        { "within the lifecycle rule", OCTOBER, 12, 90 * DAY_NS, 89, false, true },
        { "beyond that rule", OCTOBER, 12, 90 * DAY_NS, 90, false, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const uint64_t now_ns = OCTOBER + rows[i].days * DAY_NS;
        const struct retention r = { .now_ns = now_ns,
            .keep_months = rows[i].keep_months,
            .limit_ns = rows[i].limit_ns,
            .certain_ns = now_ns };
        const struct month_facts facts = { OCTOBER, NOON, rows[i].next_ns, rows[i].is_first_copy };

        expect(thinning_of_month(&r, &facts) > now_ns, rows[i].stays, rows[i].reason);
    }
}

static void
no_run_of_months_is_longer_than_we_keep_it(void)
{
    unsigned seed = 1;

    for (int round = 0; round < 500; round++) {
        const uint64_t months = 1 + (uint64_t) rand_r(&seed) % 60;
        const uint64_t begin_ns = thinning_month_end_ns((uint64_t) rand_r(&seed) * SECOND_NS);
        uint64_t end_ns = begin_ns;

        for (uint64_t i = 0; i < months; i++)
            end_ns = thinning_month_end_ns(end_ns);
        check(end_ns - begin_ns <= thinning_months_ns(months));
        check(thinning_months_ns(months) < end_ns - begin_ns + 9 * DAY_NS);
    }
}

static const struct test tests[] = {
    { "the time of use skips days and never goes back",
        the_time_of_use_skips_days_and_never_goes_back },
    { "a claimed time counts only between the last point and now",
        a_claimed_time_counts_only_between_the_last_point_and_now },
    { "a point stays by the period that has ended in its time",
        a_point_stays_by_the_period_that_has_ended_in_its_time },
    { "the first and last versions of a day stay for the retention",
        the_first_and_last_versions_of_a_day_stay_for_the_retention },
    { "a tombstone stays with the version before", a_tombstone_stays_with_the_version_before },
    { "a daily point stays if it ends its month or has a first copy",
        a_daily_point_stays_if_it_ends_its_month_or_has_a_first_copy },
    { "no run of months is longer than we keep it", no_run_of_months_is_longer_than_we_keep_it },
    { "lower settings apply with a prune of all that they do not keep",
        lower_settings_apply_with_a_prune_of_all_that_they_do_not_keep },
    { "no retention ends during a loss", no_retention_ends_during_a_loss },
    { "a copy stays if an old row may need it", a_copy_stays_if_an_old_row_may_need_it },
    { "a prune covers only its tree and its time", a_prune_covers_only_its_tree_and_its_time },
};

TEST_MAIN(tests)
