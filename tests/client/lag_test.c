#include "client/lag.h"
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

static const struct test tests[] = {
    { "a backup is well or not", a_backup_is_well_or_not },
};

TEST_MAIN(tests)
