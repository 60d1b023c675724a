#include "client/backups/lag.h"
#include "tests/check.h"

static void
a_backup_is_well_or_not(void)
{
    static const struct {
        const char *state;
        uint64_t lag_ms, max_lag_ms;
        bool is_well;
    } rows[] = {
        { "idle", 0, 0, true },
        { "idle", 0, 1000, true },
        { "behind", 9000, 0, true },
        { "behind", 1000, 1000, true },
        { "behind", 1001, 1000, false },
        { "filling", 9000, 1000, true }, /* a new backup lacks old files */
        { "down", 0, 0, false },
        { "stalled", 10, 1000, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct knarr_lag lag = { .state = rows[i].state, .lag_ms = rows[i].lag_ms };

        check(lag_is_well(&lag, rows[i].max_lag_ms) == rows[i].is_well);
    }
}

static void
failed_and_lost_files_are_not_well_in_any_state(void)
{
    check(!lag_is_well(&(struct knarr_lag){ .state = "syncing", .quarantined = 1 }, 0));
    check(!lag_is_well(&(struct knarr_lag){ .state = "paused", .dead = 1 }, 0));
    check(!lag_is_well(&(struct knarr_lag){ .state = "idle", .findings = "1 file missing" }, 0));
}

static void
a_complete_backup_lacks_only_recent_changes(void)
{
    static const struct {
        const char *state, *gap;
        uint64_t pending, dead, lag_ms, max_lag_ms;
        bool is_complete;
    } rows[] = {
        { "idle", "", 0, 0, 0, 0, true },
        { "idle", "is only in memory", 0, 0, 0, 0, false },
        { "filling", "is not filled yet", 9, 0, 10, 60000, false },
        { "syncing", "", 9, 0, 4000, 0, true },
        { "syncing", "", 9, 0, 4000, 1000, false },
        { "syncing", "", 9, 1, 10, 60000, false },
        { "behind", "", 9, 0, 9000, 0, false },
        { "behind", "", 9, 0, 9000, 60000, true },
        { "paused", "", 0, 0, 0, 0, true },
        { "paused", "", 1, 0, 10, 0, false },
        { "paused", "", 1, 0, 9000, 60000, true },
        { "stalled", "", 1, 0, 10, 60000, false },
        { "down", "", 0, 0, 0, 0, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct knarr_lag lag = { .state = rows[i].state,
            .gap = rows[i].gap,
            .pending = rows[i].pending,
            .dead = rows[i].dead,
            .lag_ms = rows[i].lag_ms };

        check((*lag_gap(&lag, rows[i].max_lag_ms) == '\0') == rows[i].is_complete);
    }
}

static const struct test tests[] = {
    { "failed and lost files are not well in any state",
        failed_and_lost_files_are_not_well_in_any_state },
    { "a complete backup lacks only recent changes", a_complete_backup_lacks_only_recent_changes },
    { "a backup is well or not", a_backup_is_well_or_not },
};

TEST_MAIN(tests)
