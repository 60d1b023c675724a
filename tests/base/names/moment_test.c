#include "base/names/moment.h"
#include "tests/check.h"

#include <stdlib.h>
#include <time.h>

#define SECOND UINT64_C(1000000000)
#define HOUR (3600 * SECOND)

/* 2026-10-26 12:00:00.5 in Berlin. The clocks went back on the day before. */
static const uint64_t midnight_ns = 1792969200 * SECOND;
static const uint64_t now_ns = midnight_ns + 12 * HOUR + SECOND / 2;

static void
move_to_berlin(void)
{
    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
}

static void
a_time_is_as_long_as_its_last_unit(void)
{
    const struct {
        const char *text;
        uint64_t first_ns, length_ns;
    } rows[] = {
        { "today", midnight_ns, 24 * HOUR },
        { "yesterday", midnight_ns - 25 * HOUR, 25 * HOUR },
        { "yesterday 23:00", midnight_ns - HOUR, 60 * SECOND },
        { "2026-10-25", midnight_ns - 25 * HOUR, 25 * HOUR },
        { "2026-10-26 01:00:02", midnight_ns + HOUR + 2 * SECOND, SECOND },
        { "2026-10-26T00:00:00.25Z", midnight_ns + HOUR + SECOND / 4, SECOND / 100 },
        { "2026-10-26 00:00:00.0000000079+01:00", midnight_ns + 7, 1 },
        { "2026-10-25 02:00:00+0200", midnight_ns - 23 * HOUR, SECOND },
        { "2026-10-25 02:00:00+0100", midnight_ns - 22 * HOUR, SECOND },
        { "1792969200", midnight_ns, SECOND },
        { "1792969200000000007", midnight_ns + 7, 1 },
        { "2h", now_ns - 2 * HOUR, 1 },
        { "1w", now_ns - 168 * HOUR, 1 },
        { "120m", now_ns - 2 * HOUR, 1 },
        { "120min", now_ns - 2 * HOUR, 1 },
        { "0mo", now_ns, 1 },
        { "2mo", now_ns - (61 * 24 + 1) * HOUR, 1 },
        { "12mo", now_ns - 365 * 24 * HOUR, 1 },
    };
    struct period period;

    move_to_berlin();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        check(moment_parse_period(rows[i].text, now_ns, &period));
        check(period.first_ns == rows[i].first_ns);
        check(period.last_ns == rows[i].first_ns + rows[i].length_ns - 1);
    }
}

static void
at_means_the_end_of_a_time_but_never_the_future(void)
{
    uint64_t at_ns;

    move_to_berlin();
    check(moment_parse_at("yesterday", now_ns, &at_ns) && at_ns == midnight_ns - 1);
    check(moment_parse_at("2026-10-26 12:00", now_ns, &at_ns) && at_ns == now_ns);
    check(!moment_parse_at("2026-10-26 12:01", now_ns, &at_ns));
}

static void
other_texts_are_refused(void)
{
    static const char *const texts[] = { "", "h", "5", "-1h", " 1h", "2y", "20261026", "yesterdays",
        "2026-02-30", "2026-01-01 10", "1969-12-31", "9999999999999999999", "6M", "6mi", "1y6mo",
        "690mo" };

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        check(!moment_parse(texts[i], now_ns, &(uint64_t){ 0 }));
}

static void
a_month_that_is_too_short_gives_its_last_day(void)
{
    uint64_t from_ns, expected_ns, at_ns;

    move_to_berlin();
    check(moment_parse("2026-03-31 12:00", now_ns, &from_ns));
    check(moment_parse("2026-02-28 12:00", now_ns, &expected_ns));
    check(moment_parse("1mo", from_ns, &at_ns) && at_ns == expected_ns);
}

static void
only_a_bare_m_is_ambiguous(void)
{
    check(moment_is_ambiguous("6m") && moment_is_ambiguous("6M"));
    check(moment_is_ambiguous("1y6m") && moment_is_ambiguous("6m3d"));
    check(!moment_is_ambiguous("6min") && !moment_is_ambiguous("6mo"));
    check(!moment_is_ambiguous("2026-05-12 10:02") && !moment_is_ambiguous("6"));
}

static const struct test tests[] = {
    { "a time is as long as its last unit", a_time_is_as_long_as_its_last_unit },
    { "--at means the end of a time, but never the future",
        at_means_the_end_of_a_time_but_never_the_future },
    { "other texts are refused", other_texts_are_refused },
    { "a month that is too short gives its last day",
        a_month_that_is_too_short_gives_its_last_day },
    { "only a bare m is ambiguous", only_a_bare_m_is_ambiguous },
};

TEST_MAIN(tests)
