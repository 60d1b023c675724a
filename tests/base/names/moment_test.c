#include "base/names/moment.h"
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#define SECOND UINT64_C(1000000000)
#define HOUR (3600 * SECOND)

/* 2026-10-26 12:00:00.5 in Berlin. The clocks went back on the day before. */
constexpr uint64_t midnight_ns = 1792969200 * SECOND;
constexpr uint64_t now_ns = midnight_ns + 12 * HOUR + SECOND / 2;

static void
move_to_berlin(void)
{
    setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    tzset();
}

static const struct {
    const char *text;
    uint64_t first_ns, length_ns;
} spellings[] = {
    { "today", midnight_ns, 24 * HOUR },
    { "yesterday", midnight_ns - 25 * HOUR, 25 * HOUR },
    { "yesterday 23:00", midnight_ns - HOUR, 1 },
    { "2026-10-25 01:59", midnight_ns - 23 * HOUR - 60 * SECOND, 1 },
    { "2026-10-25 03:00", midnight_ns - 21 * HOUR, 1 },
    { "2026-10-25 02:00+0100", midnight_ns - 22 * HOUR, 1 },
    { "2026-10-25 18:00-05:00", midnight_ns, 1 },
    { "2026-10-25T03:00-05:00", midnight_ns - 15 * HOUR, 1 },
    { "2026-10-25 03:00-0500", midnight_ns - 15 * HOUR, 1 },
    { "2026-10-25 03:00:00-05:00", midnight_ns - 15 * HOUR, SECOND },
    { "now", now_ns, 1 },
    { "12:00", midnight_ns + 12 * HOUR, 1 },
    { "6:00", midnight_ns + 6 * HOUR, 1 },
    { "02:00", midnight_ns + 2 * HOUR, 1 },
    { "13:00", midnight_ns - 11 * HOUR, 1 },
    { "1 second ago", now_ns - SECOND, 1 },
    { "120 minutes ago", now_ns - 2 * HOUR, 1 },
    { "60 min ago", now_ns - HOUR, 1 },
    { "2 hours ago", now_ns - 2 * HOUR, 1 },
    { "3 days ago", now_ns - 72 * HOUR, 1 },
    { "1 week ago", now_ns - 168 * HOUR, 1 },
    { "2 months ago", now_ns - (61 * 24 + 1) * HOUR, 1 },
    { "1 year ago", now_ns - 365 * 24 * HOUR, 1 },
    { "Mon Oct 26 00:00:00 CET 2026", midnight_ns, SECOND },
    { "Sun Oct 25 23:00:00 UTC 2026", midnight_ns, SECOND },
    { "Sun Oct  4 23:00:00 GMT 2026", midnight_ns - 21 * 24 * HOUR, SECOND },
    { "Sun Oct 25 02:00:00 CEST 2026", midnight_ns - 23 * HOUR, SECOND },
    { "Sun Oct 25 02:00:00 CET 2026", midnight_ns - 22 * HOUR, SECOND },
    { "Mon Oct 26 02:00:00 +03 2026", midnight_ns, SECOND },
    { "Mon Oct 26 12:00:00 AM CET 2026", midnight_ns, SECOND },
    { "Sun Oct 25 11:00:00 PM UTC 2026", midnight_ns, SECOND },
    { "Sun 25 Oct 2026 11:00:00 PM CET", midnight_ns - HOUR, SECOND },
    { "Sunday 25 October 2026 11:00:00 PM CET", midnight_ns - HOUR, SECOND },
    { "Sun 25 Oct 2026 23:00:00 CET", midnight_ns - HOUR, SECOND },
    { "Sun 25 Oct 23:00:00 CET 2026", midnight_ns - HOUR, SECOND },
    { "Sunday, 25 October, 2026 11:00:00 PM CET", midnight_ns - HOUR, SECOND },
    { "Sunday, October 25, 2026 PM11:00:00 CET", midnight_ns - HOUR, SECOND },
    { "Mon, 26 Oct 2026 00:00:00 +0100", midnight_ns, SECOND },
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

static void
each_spelling_gives_its_period(void)
{
    struct period period;

    move_to_berlin();
    for (size_t i = 0; i < sizeof spellings / sizeof *spellings; i++) {
        check(moment_parse_period(spellings[i].text, now_ns, &period));
        check(period.first_ns == spellings[i].first_ns);
        check(period.last_ns == spellings[i].first_ns + spellings[i].length_ns - 1);
    }
}

static void
at_means_the_end_of_a_time_but_never_the_future(void)
{
    uint64_t at_ns;

    move_to_berlin();
    check(moment_parse_at("yesterday", now_ns, &at_ns) && at_ns == midnight_ns - 1);
    check(moment_parse_at("2026-10-26 12:00:00", now_ns, &at_ns) && at_ns == now_ns);
    check(moment_parse_at("2026-10-26 11:00", now_ns, &at_ns) && at_ns == midnight_ns + 11 * HOUR);
    check(!moment_parse_at("2026-10-26 12:01", now_ns, &at_ns));
}

static void
other_texts_are_refused(void)
{
    static const char *const texts[] = { "", "h", "5", "-1h", " 1h", "2y", "20261026", "yesterdays",
        "2026-02-30", "2026-01-01 10", "1969-12-31", "9999999999999999999", "6M", "6mi", "1y6mo",
        "690mo", "2026-10-20-10:02", "yesterday-10:02", "2026-10-20-1002", "2026-10-20+02",
        "2026-10-20Z", "2026-10-20 +0200", "2026-10-20 10:00-1830", "10:00-11:00", "10:00Z",
        "24:00", "10:2", "10:02 PM", "6 m ago", "2 hours", "2 hours ago ", "an hour ago",
        "99 years ago", "nowhere", "Mon Oct 26 00:00:00 EST 2026", "Mon Oct 26 00:00:00 CEST 2026",
        "Tue Oct 26 00:00:00 CET 2026", "Mon Oct 26 00:00:00 2026", "Mon Oct 26 00:00:00 CET",
        "Mon Feb 30 00:00:00 UTC 2026", "Mon Oct 26 13:00:00 PM CET 2026" };

    move_to_berlin();
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        check(!moment_parse(texts[i], now_ns, &(uint64_t){ 0 }));
}

static void
a_time_that_could_be_misread_is_refused_with_the_reason(void)
{
    static const char *const rows[][2] = {
        { "2026-10-25 02:00", "occurs twice" },
        { "yesterday 02:59:59", "occurs twice" },
        { "2026-03-29 02:30", "clocks skip it" },
        { "2026-10-20 10:00-11:00", "a range" },
    };

    move_to_berlin();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        check(!moment_parse(rows[i][0], now_ns, &(uint64_t){ 0 }));
        check(strstr(moment_flaw(rows[i][0], now_ns), rows[i][1]));
    }
    check(strstr(moment_flaw("02:30", midnight_ns), "occurs twice"));
    check(!moment_flaw("02:30", now_ns));
}

/* In Havana, the clocks skip the first hour of a day in March, and repeat it in November. */
static void
a_day_needs_no_zone_where_the_clocks_change_at_midnight(void)
{
    struct period day;

    setenv("TZ", "CST5CDT,M3.2.0/0,M11.1.0/1", 1);
    check(moment_parse_period("2026-03-08", now_ns, &day));
    check(day.last_ns + 1 - day.first_ns == 23 * HOUR);
    check(moment_parse_period("2025-11-02", now_ns, &day));
    check(day.last_ns + 1 - day.first_ns == 25 * HOUR);
    check(!moment_flaw("2026-01-05 03:00-05:00", now_ns));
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
    { "each spelling gives its period", each_spelling_gives_its_period },
    { "--at means the end of a time, but never the future",
        at_means_the_end_of_a_time_but_never_the_future },
    { "other texts are refused", other_texts_are_refused },
    { "a time that could be misread is refused with the reason",
        a_time_that_could_be_misread_is_refused_with_the_reason },
    { "a day needs no zone where the clocks change at midnight",
        a_day_needs_no_zone_where_the_clocks_change_at_midnight },
    { "a month that is too short gives its last day",
        a_month_that_is_too_short_gives_its_last_day },
    { "only a bare m is ambiguous", only_a_bare_m_is_ambiguous },
};

TEST_MAIN(tests)
