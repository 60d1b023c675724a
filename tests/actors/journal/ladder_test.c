/* The ages of rows. tests/stories/s3/expiry_story.py follows them to the objects. */

#include "actors/journal/core/ladder.h"

#include "actors/manifest/thinning.h"
#include "tests/check.h"

static void
a_row_is_as_old_as_the_first_rung_that_covers_it(void)
{
    static const struct {
        uint64_t hour, days, position;
        const char *why;
    } cases[] = {
        { 33, 1, 0, "an hour too early" },
        { 34, 1, 20, "the later change of the same hour has the rung" },
        { 35, 1, 30, "the next hour has its own" },
        { 58, 2, 20, "more days reach less far" },
        { 1000, 1, 40, "all rows" },
        { 1000, 50, 0, "older than the ladder" },
        { 1000, UINT64_MAX, 0, "the days do not overflow" },
        { 5, 1, 0, "a time before the ladder" },
    };
    [[gnu::cleanup(ladder_fini)]] struct ladder ladder = {};

    check(ladder_find(&ladder, 100 * DAY_NS, 1) == 0);
    ladder_note(&ladder, 10 * HOUR_NS, 10);
    ladder_note(&ladder, 10 * HOUR_NS, 20);
    ladder_note(&ladder, 11 * HOUR_NS, 30);
    ladder_note(&ladder, 12 * HOUR_NS, 30); /* no change, so no rung */
    ladder_note(&ladder, 40 * HOUR_NS, 40);
    check(ladder.count == 3);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const uint64_t found = ladder_find(&ladder, cases[i].hour * HOUR_NS, cases[i].days);

        if (found != cases[i].position)
            fprintf(stderr, "%s\n", cases[i].why);
        check(found == cases[i].position);
    }
}

static void
ten_busy_years_need_few_rungs_and_lose_little_age(void)
{
    constexpr uint64_t HOURS = UINT64_C(24) * 3650;
    [[gnu::cleanup(ladder_fini)]] struct ladder ladder = {};

    for (uint64_t hour = 1; hour <= HOURS; hour++)
        ladder_note(&ladder, hour * HOUR_NS, hour);
    check(ladder.count < 900);
    for (uint64_t days = 1; days < 3600; days++) {
        const uint64_t due = HOURS - (24 * days);
        const uint64_t found = ladder_find(&ladder, HOURS * HOUR_NS, days);

        check(found <= due && due - found < (days < 400 ? 24 : 8 * 24));
        check(days > 1 || found == due);
    }
}

/* What a checkpoint saves. */
struct server {
    uint64_t use_ns, wall_ns;
    struct ladder ladder;
};

static void
tick(struct server *self, uint64_t wall_ns, uint64_t head)
{
    self->use_ns += thinning_use_between(self->wall_ns, wall_ns);
    self->wall_ns = wall_ns;
    ladder_note(&self->ladder, self->use_ns, head);
}

static void
copy(struct server *into, const struct server *from)
{
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};

    ladder_pack(&from->ladder, &packed);
    ladder_fini(&into->ladder);
    *into = (struct server){ from->use_ns, from->wall_ns, ladder_unpack(bytes_view(&packed)) };
}

/*
 * `allowed_ns` is the real time, plus two days for each jump forward. A crash may make the server see
 * the jumps since its checkpoint once more, so it allows these again.
 */
static size_t
run_world(unsigned seed)
{
    enum { STEPS = 400 };
    uint64_t stored_ns[STEPS + 1], head = 0, allowed_ns = 0, unsaved_ns = 0;
    uint64_t wall_ns = 20'000 * DAY_NS;
    struct server server = {}, saved = {};
    size_t answers = 0;

    for (int step = 0; step < STEPS; step++) {
        const int event = rand_r(&seed) % 40;
        const uint64_t span_ns = (uint64_t) (rand_r(&seed) % 30'000) * SECOND_NS;
        const uint64_t jump_ns = span_ns << (rand_r(&seed) % 10);

        if (event == 0) {
            wall_ns += jump_ns;
            allowed_ns += 2 * DAY_NS;
            unsaved_ns += 2 * DAY_NS;
        } else if (event == 1) {
            wall_ns -= jump_ns;
        } else if (event == 2) {
            copy(&server, &saved);
            allowed_ns += unsaved_ns;
        } else if (event < 10) {
            copy(&saved, &server);
            unsaved_ns = 0;
        } else if (event < 25) {
            stored_ns[++head] = allowed_ns;
        } else {
            wall_ns += span_ns;
            allowed_ns += span_ns;
        }
        tick(&server, wall_ns, head);
        for (uint64_t days = 1; days <= 30; days++) {
            const uint64_t found = ladder_find(&server.ladder, server.use_ns, days);

            check(found <= head && (found == 0 || allowed_ns - stored_ns[found] >= days * DAY_NS));
            answers += found > 0;
        }
    }
    ladder_fini(&server.ladder);
    ladder_fini(&saved.ladder);
    return answers;
}

static void
no_row_is_old_too_early_whatever_the_clock_and_the_crashes(void)
{
    for (unsigned seed = 0; seed < 300; seed++)
        check(run_world(seed) > 0);
}

static const struct test tests[] = {
    { "a row is as old as the first rung that covers it",
        a_row_is_as_old_as_the_first_rung_that_covers_it },
    { "ten busy years need few rungs and lose little age",
        ten_busy_years_need_few_rungs_and_lose_little_age },
    { "no row is old too early whatever the clock and the crashes",
        no_row_is_old_too_early_whatever_the_clock_and_the_crashes },
};

TEST_MAIN(tests)
