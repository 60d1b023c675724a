#include "gateway/api/runs.h"
#include "tests/check.h"

constexpr uint64_t S = 1'000'000'000;

static void
a_run_ends_at_a_pause_or_at_a_file_that_came_during_it(void)
{
    static const struct {
        struct ending second;
        size_t runs;
    } rows[] = {
        { { 1, 160 * S, false }, 1 },
        { { 1, 160 * S + 1, false }, 2 },
        { { 100 * S - 1, 101 * S, false }, 1 },
        { { 100 * S, 101 * S, false }, 2 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct ending endings[] = { rows[i].second, { 1, 100 * S, true } };
        struct run runs[RUNS_MAX];

        check(runs_find(endings, 2, runs) == rows[i].runs);
        check(runs[0].before_ns == 100 * S - 1 && runs[0].removed == 1);
        check(runs[rows[i].runs - 1].end_ns == rows[i].second.ended_ns);
        check(runs[rows[i].runs - 1].replaced == 1);
    }
}

static void
a_busy_log_neither_splits_nor_hides_an_attack(void)
{
    static struct ending endings[3500];
    struct run runs[RUNS_MAX];
    size_t attacks = 0;

    for (uint64_t i = 0; i < 3000; i++)
        endings[i] = (struct ending){ (100 + i) * S, (101 + i) * S, false };
    for (uint64_t i = 0; i < 500; i++)
        endings[3000 + i] = (struct ending){ 1, (1000 + i) * S + 5, true };
    check(runs_find(endings, 3500, runs) == RUNS_MAX);
    for (size_t i = 0; i < RUNS_MAX; i++) {
        check(i == 0 || runs[i - 1].before_ns < runs[i].before_ns);
        attacks +=
            runs[i].removed == 500 && runs[i].before_ns <= 1000 * S && runs[i].before_ns >= 940 * S;
    }
    check(attacks == 1);
}

static const struct test tests[] = {
    { "a run ends at a pause, or at a file that came during it",
        a_run_ends_at_a_pause_or_at_a_file_that_came_during_it },
    { "a busy log neither splits nor hides an attack",
        a_busy_log_neither_splits_nor_hides_an_attack },
};

TEST_MAIN(tests)
