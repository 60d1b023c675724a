#include "gateway/monitor/pace.h"
#include "tests/check.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>

/* One point every two seconds, with the bytes given; each change has 100 bytes. */
static struct points *
history(const uint64_t *bytes, size_t count)
{
    struct points *points = calloc(1, sizeof *points);

    for (size_t i = 0; i < count; i++)
        points_add(points,
            &(struct point){
                .at_ms = i * POINT_MS,
                .pending = bytes[i] / 100,
                .pending_bytes = bytes[i],
                .applied = 7 * i,
            });
    return points;
}

static bool
is_near(double one, double other)
{
    return fabs(one - other) < 0.01;
}

static void
the_end_follows_from_the_last_minute(void)
{
    static const struct {
        uint64_t bytes[8];
        size_t count;
        double bytes_per_s, ends_in_s;
    } rows[] = {
        { { 0, 0, 0 }, 3, 0, 0 },                         /* nothing to do */
        { { 1000 }, 1, 0, -1 },                           /* one point has no speed */
        { { 1000, 1000, 1000 }, 3, 0, -1 },               /* no progress */
        { { 1000, 2000, 3000 }, 3, 0, -1 },               /* the backlog grows */
        { { 4000, 3000, 2000 }, 3, 500, 4 },              /* the backlog shrinks */
        { { 0, 0, 9000, 8000, 7000, 6000 }, 6, 500, 12 }, /* points before the peak are ignored */
        { { 9000, 0, 0 }, 3, 2250, 0 },                   /* done */
        { { 5000, 4000, 3000, 3000 }, 4, 333.33, 9 },     /* a pause counts */
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct points *points = history(rows[i].bytes, rows[i].count);
        const struct pace pace = points_pace(points);

        if (!is_near(pace.ends_in_s, rows[i].ends_in_s))
            fprintf(stderr, "row %zu: ends in %g s\n", i, pace.ends_in_s);
        check(is_near(pace.bytes_per_s, rows[i].bytes_per_s));
        check(is_near(pace.ends_in_s, rows[i].ends_in_s));
        check(is_near(pace.changes_per_s, rows[i].count > 1 ? 3.5 : 0));
        free(points);
    }
}

static void
a_backlog_without_bytes_ends_too(void)
{
    struct points *points = calloc(1, sizeof *points);

    for (uint64_t i = 0; i < 3; i++)
        points_add(points, &(struct point){ .at_ms = i * 2000, .pending = 100 - 10 * i });
    check(is_near(points_pace(points).ends_in_s, 16));
    free(points);
}

static void
an_hour_is_kept(void)
{
    struct points *points = calloc(1, sizeof *points);

    check(!points_back(points, 0));
    for (uint64_t i = 0; i < POINT_COUNT + 5; i++)
        points_add(points, &(struct point){ .at_ms = i });
    check(points_back(points, 0)->at_ms == POINT_COUNT + 4);
    check(points_back(points, POINT_COUNT - 1)->at_ms == 5);
    check(!points_back(points, POINT_COUNT));
    free(points);
}

static const struct test tests[] = {
    { "the end follows from the last minute", the_end_follows_from_the_last_minute },
    { "a backlog without bytes ends, too", a_backlog_without_bytes_ends_too },
    { "an hour is kept", an_hour_is_kept },
};

TEST_MAIN(tests)
