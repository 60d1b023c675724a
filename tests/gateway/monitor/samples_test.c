#include "gateway/monitor/samples.h"
#include "tests/check.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>

/* Make a sample every two seconds, with the bytes given; each change has 100 bytes. */
static struct samples *
history(const uint64_t *bytes, size_t count)
{
    struct samples *samples = calloc(1, sizeof *samples);

    for (size_t i = 0; i < count; i++)
        samples_add(samples,
            &(struct sample){
                .at_ms = i * SAMPLE_MS,
                .pending = bytes[i] / 100,
                .pending_bytes = bytes[i],
                .applied = 7 * i,
            });
    return samples;
}

static bool
is_near(double one, double other)
{
    return fabs(one - other) < 0.01;
}

static void
the_remaining_time_follows_from_the_last_minute(void)
{
    static const struct {
        uint64_t bytes[8];
        size_t count;
        double bytes_per_s, ends_in_s;
    } rows[] = {
        { { 0, 0, 0 }, 3, 0, 0 },                         /* nothing to do */
        { { 1000 }, 1, 0, -1 },                           /* one sample has no speed */
        { { 1000, 1000, 1000 }, 3, 0, -1 },               /* no progress */
        { { 1000, 2000, 3000 }, 3, 0, -1 },               /* the backlog grows */
        { { 4000, 3000, 2000 }, 3, 500, 4 },              /* the backlog shrinks */
        { { 0, 0, 9000, 8000, 7000, 6000 }, 6, 500, 12 }, /* samples before the peak are ignored */
        { { 9000, 0, 0 }, 3, 2250, 0 },                   /* done */
        { { 5000, 4000, 3000, 3000 }, 4, 333.33, 9 },     /* a pause counts */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct samples *samples = history(rows[i].bytes, rows[i].count);
        const struct rate rate = samples_rate(samples);

        if (!is_near(rate.ends_in_s, rows[i].ends_in_s))
            fprintf(stderr, "row %zu: ends in %g s\n", i, rate.ends_in_s);
        check(is_near(rate.bytes_per_s, rows[i].bytes_per_s));
        check(is_near(rate.ends_in_s, rows[i].ends_in_s));
        check(is_near(rate.changes_per_s, rows[i].count > 1 ? 3.5 : 0));
        free(samples);
    }
}

static void
a_backlog_without_bytes_ends_too(void)
{
    struct samples *samples = calloc(1, sizeof *samples);

    for (uint64_t i = 0; i < 3; i++)
        samples_add(samples, &(struct sample){ .at_ms = i * 2000, .pending = 100 - 10 * i });
    check(is_near(samples_rate(samples).ends_in_s, 16));
    free(samples);
}

static void
the_ring_holds_one_hour(void)
{
    struct samples *samples = calloc(1, sizeof *samples);

    check(!samples_back(samples, 0));
    for (uint64_t i = 0; i < SAMPLE_COUNT + 5; i++)
        samples_add(samples, &(struct sample){ .at_ms = i });
    check(samples_back(samples, 0)->at_ms == SAMPLE_COUNT + 4);
    check(samples_back(samples, SAMPLE_COUNT - 1)->at_ms == 5);
    check(!samples_back(samples, SAMPLE_COUNT));
    free(samples);
}

static void
a_rest_repeats_the_newest_sample_for_at_most_an_hour(void)
{
    struct samples *samples = calloc(1, sizeof *samples);

    samples_repeat(samples, 3 * SAMPLE_MS);
    check(samples->count == 0);
    samples_add(samples, &(struct sample){ .applied = 7 });
    samples_repeat(samples, 3 * SAMPLE_MS + 1);
    check(samples->count == 4 && samples_back(samples, 0)->at_ms == 3 * SAMPLE_MS);
    samples_repeat(samples, UINT64_C(1) << 50);
    check(samples->count == 4 + SAMPLE_COUNT && samples_back(samples, 0)->applied == 7);
    free(samples);
}

static const struct test tests[] = {
    { "a rest repeats the newest sample, for at most an hour",
        a_rest_repeats_the_newest_sample_for_at_most_an_hour },
    { "the remaining time follows from the last minute",
        the_remaining_time_follows_from_the_last_minute },
    { "a backlog without bytes ends, too", a_backlog_without_bytes_ends_too },
    { "the ring holds one hour", the_ring_holds_one_hour },
};

TEST_MAIN(tests)
