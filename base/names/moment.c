#include "base/names/moment.h"

#include "base/clock.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NS_PER_S UINT64_C(1000000000)
#define MONTHS "mo"

enum { LAST_YEAR = 2200, DAY_S = 86400, OFFSET_MAX_S = 14 * 3600 };

uint64_t
moment_unit_seconds(const char *unit)
{
    static const struct {
        const char *name;
        uint64_t seconds;
    } units[] = {
        { "s", 1 },
        { "m", 60 },
        { "min", 60 },
        { "h", 3600 },
        { "d", DAY_S },
        { "w", 7 * DAY_S },
        { MONTHS, 30 * DAY_S },
    };

    for (size_t i = 0; i < sizeof units / sizeof *units; i++)
        if (strcmp(unit, units[i].name) == 0)
            return units[i].seconds;
    return 0;
}

bool
moment_is_ambiguous(const char *text)
{
    for (const char *at = text; *at; at++)
        if (isdigit((unsigned char) at[0]) && tolower((unsigned char) at[1]) == 'm' &&
            !isalpha((unsigned char) at[2]))
            return true;
    return false;
}

/* Go back in the local calendar. A month that is too short for today's date gives its last day. */
static bool
subtract_months(uint64_t now_ns, int count, uint64_t *at_ns)
{
    struct tm parts, last_day;
    time_t seconds;

    clock_local((time_t) (now_ns / NS_PER_S), &parts);
    parts.tm_mon -= count;
    parts.tm_isdst = -1;
    last_day = (struct tm){ .tm_year = parts.tm_year, .tm_mon = parts.tm_mon + 1, .tm_mday = 0 };
    timegm(&last_day);
    if (parts.tm_mday > last_day.tm_mday)
        parts.tm_mday = last_day.tm_mday;
    seconds = mktime(&parts);
    *at_ns = (uint64_t) seconds * NS_PER_S + now_ns % NS_PER_S;
    return seconds > 0;
}

/* Translate " hours ago" into "h". A year becomes twelve months, in *factor. Other texts stay. */
static const char *
shorten_unit(const char *text, uint64_t *factor)
{
    static const struct {
        const char *word, *unit;
        uint64_t factor;
    } rows[] = {
        { " second", "s", 1 },
        { " minute", "min", 1 },
        { " min", "min", 1 },
        { " hour", "h", 1 },
        { " day", "d", 1 },
        { " week", "w", 1 },
        { " month", MONTHS, 1 },
        { " year", MONTHS, 12 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const size_t length = strlen(rows[i].word);

        if (strncmp(text, rows[i].word, length) == 0 &&
            strcmp(text + length + (text[length] == 's'), " ago") == 0) {
            *factor = rows[i].factor;
            return rows[i].unit;
        }
    }
    return text;
}

static bool
parse_age(const char *text, uint64_t now_ns, struct period *period)
{
    char *rest;
    const uint64_t count = strtoull(text, &rest, 10);
    uint64_t factor = 1, at_ns;
    const char *unit = shorten_unit(rest, &factor);
    const uint64_t unit_ns = moment_unit_seconds(unit) * factor * NS_PER_S;

    if (!isdigit((unsigned char) *text) || unit_ns == 0 || count >= now_ns / unit_ns)
        return false;
    at_ns = now_ns - count * unit_ns;
    if (strcmp(unit, MONTHS) == 0 && count > 0 &&
        !subtract_months(now_ns, (int) (count * factor), &at_ns))
        return false;
    period->first_ns = period->last_ns = at_ns;
    return true;
}

/* The number of digits tells the unit, for all times since 2001. */
static bool
parse_epoch(const char *text, struct period *period)
{
    const size_t digits = strspn(text, "0123456789");
    const uint64_t unit_ns = digits == 10 ? NS_PER_S : digits == 13 ? 1000000 : digits == 19;

    if (unit_ns == 0 || text[digits] || *text == '0' || *text > '6')
        return false;
    period->first_ns = strtoull(text, NULL, 10) * unit_ns;
    period->last_ns = period->first_ns + unit_ns - 1;
    return true;
}

/* ---- the local clock ------------------------------------------------------------------------ */

/*
 * Find the moments at which the local clock shows a time, the earlier one first. Returns their
 * number: 2 in the hour that is repeated when the clocks go back, and 0 in the one that they skip.
 */
static int
find_local(struct tm shown, time_t found[static 2])
{
    const time_t as_utc = timegm(&shown);
    int count = 0;

    for (time_t near = as_utc - DAY_S; near <= as_utc + DAY_S; near += 2 * DAY_S) {
        struct tm parts = {};
        time_t seconds;

        clock_local(near, &parts);
        seconds = as_utc - parts.tm_gmtoff;
        clock_local(seconds, &parts);
        if (seconds + parts.tm_gmtoff == as_utc && (count == 0 || found[0] != seconds))
            found[count++] = seconds;
    }
    return count;
}

bool
moment_occurs_twice(const struct tm *local)
{
    time_t found[2];

    return find_local(*local, found) == 2;
}

static struct tm
day_before(uint64_t now_ns, int days)
{
    struct tm today = {}, day;

    clock_local((time_t) (now_ns / NS_PER_S), &today);
    day = (struct tm){ .tm_year = today.tm_year,
        .tm_mon = today.tm_mon,
        .tm_mday = today.tm_mday - days };
    timegm(&day);
    return day;
}

/* ---- days and clock times ------------------------------------------------------------------- */

enum verdict { IS_A_TIME, IS_NO_TIME, IS_REPEATED, IS_SKIPPED, IS_A_RANGE };

/* A day and a clock time, as they were typed. */
struct typed {
    struct tm parts;
    uint64_t fraction_ns;
    uint64_t length_ns; /* of the last unit; 1 for a minute, which means its start */
    bool has_offset;
    long offset_s;
};

/* Return false for a 30 February, or a year beyond our range. Sets the day of the week. */
static bool
check_day(struct tm *parts)
{
    struct tm day = { .tm_year = parts->tm_year,
        .tm_mon = parts->tm_mon,
        .tm_mday = parts->tm_mday };

    timegm(&day);
    parts->tm_wday = day.tm_wday;
    return day.tm_mday == parts->tm_mday && day.tm_year + 1900 <= LAST_YEAR;
}

/* Parse a date, or the name of a day. Like the next two, it returns the rest of the text, or NULL. */
static const char *
parse_day(const char *text, uint64_t now_ns, struct tm *day)
{
    static const char *const names[] = { "today", "yesterday" };
    const char *rest = isdigit((unsigned char) *text) ? strptime(text, "%Y-%m-%d", day) : NULL;

    for (int days_ago = 0; days_ago < 2 && !rest; days_ago++)
        if (strncmp(text, names[days_ago], strlen(names[days_ago])) == 0) {
            rest = text + strlen(names[days_ago]);
            *day = day_before(now_ns, days_ago);
        }
    return rest && check_day(day) ? rest : NULL;
}

/* Parse HH:MM[:SS[.FRACTION]]. */
static const char *
parse_clock(const char *text, struct typed *into)
{
    into->length_ns = 1;
    text = strptime(text, "%H:%M", &into->parts);
    if (!text || *text != ':')
        return text;
    into->length_ns = NS_PER_S;
    text = strptime(text, ":%S", &into->parts);
    if (!text || *text != '.')
        return text;
    for (text++; isdigit((unsigned char) *text); text++)
        if (into->length_ns > 1) {
            into->length_ns /= 10;
            into->fraction_ns += (uint64_t) (*text - '0') * into->length_ns;
        }
    return text;
}

/* Parse Z, +HH, +HHMM or +HH:MM. */
static const char *
parse_offset(const char *text, struct typed *into)
{
    struct tm zone = {};

    text = strptime(text, "%z", &zone);
    into->has_offset = true;
    into->offset_s = zone.tm_gmtoff;
    return labs(zone.tm_gmtoff) <= OFFSET_MAX_S ? text : NULL;
}

static enum verdict
resolve(struct typed typed, struct period *period)
{
    time_t found[2];
    int count = 1;

    if (typed.has_offset)
        found[0] = timegm(&typed.parts) - typed.offset_s;
    else
        count = find_local(typed.parts, found);
    if (count != 1)
        return count == 0 ? IS_SKIPPED : IS_REPEATED;
    period->first_ns = (uint64_t) found[0] * NS_PER_S + typed.fraction_ns;
    period->last_ns = period->first_ns + typed.length_ns - 1;
    return found[0] > 0 ? IS_A_TIME : IS_NO_TIME;
}

/* A day may have 23 or 25 hours, and in some countries the clocks change at midnight. */
static time_t
start_of_day(struct tm day)
{
    time_t found[2];

    while (find_local(day, found) == 0)
        day.tm_min++;
    return found[0];
}

static enum verdict
resolve_day(struct tm day, struct period *period)
{
    const time_t start = start_of_day(day);

    day.tm_mday++;
    period->first_ns = (uint64_t) start * NS_PER_S;
    period->last_ns = (uint64_t) start_of_day(day) * NS_PER_S - 1;
    return start > 0 ? IS_A_TIME : IS_NO_TIME;
}

/* Return true for " 10:00-11:00", unless our own clock is eleven hours behind UTC. */
static bool
is_range(const char *clock, const struct typed *typed)
{
    struct tm end = {}, local = {}, parts = typed->parts;

    clock_local(timegm(&parts) - typed->offset_s, &local);
    return *clock == ' ' && strptime(clock, " %H:%M-%H:%M", &end) &&
        -typed->offset_s > (typed->parts.tm_hour * 60L + typed->parts.tm_min) * 60 &&
        local.tm_gmtoff != typed->offset_s;
}

static enum verdict
parse_date(const char *text, uint64_t now_ns, struct period *period)
{
    struct typed typed = {};
    const char *clock = parse_day(text, now_ns, &typed.parts), *rest;

    if (clock && !*clock)
        return resolve_day(typed.parts, period);
    rest = clock && (*clock == ' ' || *clock == 'T') ? parse_clock(clock + 1, &typed) : NULL;
    if (rest && *rest)
        rest = parse_offset(rest, &typed);
    if (!rest || *rest)
        return IS_NO_TIME;
    return is_range(clock, &typed) ? IS_A_RANGE : resolve(typed, period);
}

/* Parse HH:MM as the latest time at which the clock showed it. It may have skipped it yesterday. */
static enum verdict
parse_latest(const char *text, uint64_t now_ns, struct period *period)
{
    for (int days_ago = 0; days_ago <= 2; days_ago++) {
        struct typed typed = { .parts = day_before(now_ns, days_ago), .length_ns = 1 };
        const char *rest = strptime(text, "%H:%M", &typed.parts);
        time_t found[2];

        if (!rest || *rest || rest - text < 4 || rest[-3] != ':')
            break;
        if (find_local(typed.parts, found) > 0 && found[0] <= (time_t) (now_ns / NS_PER_S))
            return resolve(typed, period);
    }
    return IS_NO_TIME;
}

/* ---- the output of date(1) ------------------------------------------------------------------ */

static bool
is_zone(const char *text, size_t length, const char *name)
{
    return strlen(name) == length && strncmp(text, name, length) == 0;
}

/* Parse the word for a zone. A name such as CST or IST is used by several, so it must be ours. */
static const char *
parse_zone(const char *text, struct typed *into)
{
    const size_t length = strcspn(text, " ");
    time_t found[2];
    int matches = 0;

    into->has_offset = is_zone(text, length, "UTC") || is_zone(text, length, "GMT");
    if (into->has_offset)
        return text + length;
    if (*text == '+' || *text == '-')
        return parse_offset(text, into);
    for (int count = find_local(into->parts, found); count > 0; count--) {
        struct tm local;

        if (clock_local(found[count - 1], &local) && is_zone(text, length, local.tm_zone)) {
            matches++;
            into->offset_s = local.tm_gmtoff;
        }
    }
    into->has_offset = matches == 1; /* a repeated hour may have one name for both */
    return matches > 0 ? text + length : NULL;
}

static enum verdict
parse_output_of_date(const char *text, struct period *period)
{
    /* Then comes the zone, and then the year if the form has none. */
    static const char *const forms[] = {
        "%a %b %d %I:%M:%S %p ",      /* en_US */
        "%a %b %d %H:%M:%S ",         /* C */
        "%a %d %b %Y %I:%M:%S %p ",   /* en_CA, en_IN, and an older en_US */
        "%a %d %b %Y %H:%M:%S ",      /* en_AU, en_NZ */
        "%a %d %b %H:%M:%S ",         /* en_GB */
        "%a, %d %b, %Y %I:%M:%S %p ", /* en_PH */
        "%a, %b %d, %Y %p%I:%M:%S ",  /* en_HK */
        "%a, %d %b %Y %H:%M:%S ",     /* date -R */
    };

    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        struct typed typed = { .length_ns = NS_PER_S };
        const char *zone = strptime(text, forms[i], &typed.parts);
        const int weekday = typed.parts.tm_wday;
        const char *end, *rest;

        if (!zone)
            continue;
        end = rest = strchrnul(zone, ' ');
        if (!strstr(forms[i], "%Y"))
            rest = strptime(end, " %Y", &typed.parts);
        if (rest && !*rest && check_day(&typed.parts) && typed.parts.tm_wday == weekday &&
            parse_zone(zone, &typed) == end)
            return resolve(typed, period);
    }
    return IS_NO_TIME;
}

/* ---- any time ------------------------------------------------------------------------------- */

static enum verdict
parse(const char *text, uint64_t now_ns, struct period *period)
{
    enum verdict verdict;

    if (parse_age(strcmp(text, "now") == 0 ? "0s" : text, now_ns, period) ||
        parse_epoch(text, period))
        return IS_A_TIME;
    verdict = parse_date(text, now_ns, period);
    if (verdict == IS_NO_TIME)
        verdict = parse_latest(text, now_ns, period);
    return verdict == IS_NO_TIME ? parse_output_of_date(text, period) : verdict;
}

const char *
moment_flaw(const char *text, uint64_t now_ns)
{
    static const char *const flaws[] = {
        [IS_A_TIME] = NULL,
        [IS_NO_TIME] = "is not a time. Examples: " MOMENT_EXAMPLES,
        [IS_REPEATED] = "occurs twice, because the clocks go back. Give the day and the zone, as "
                        "in '2026-10-25 02:30+0200'",
        [IS_SKIPPED] = "is not a time here, because the clocks skip it",
        [IS_A_RANGE] = "looks like a range. Give one time, or write its zone without a colon",
    };

    return flaws[parse(text, now_ns, &(struct period){})];
}

bool
moment_parse_period(const char *text, uint64_t now_ns, struct period *period)
{
    return parse(text, now_ns, period) == IS_A_TIME;
}

bool
moment_parse(const char *text, uint64_t now_ns, uint64_t *at_ns)
{
    struct period period;

    if (!moment_parse_period(text, now_ns, &period))
        return false;
    *at_ns = period.first_ns;
    return true;
}

bool
moment_parse_at(const char *text, uint64_t now_ns, uint64_t *at_ns)
{
    struct period period;

    if (!moment_parse_period(text, now_ns, &period) || period.first_ns > now_ns)
        return false;
    *at_ns = period.last_ns < now_ns ? period.last_ns : now_ns;
    return true;
}

const char *
moment_print(uint64_t at_ns, char text[MOMENT_BYTES])
{
    const time_t seconds = (time_t) (at_ns / NS_PER_S);
    struct tm parts;
    size_t length = strftime(text, MOMENT_BYTES, "%Y-%m-%dT%H:%M:%S", clock_local(seconds, &parts));

    length += (size_t) snprintf(text + length, MOMENT_BYTES - length, ".%09u",
        (unsigned) (at_ns % NS_PER_S));
    strftime(text + length, MOMENT_BYTES - length, "%z", &parts);
    return text;
}

const char *
moment_print_second(uint64_t at_ns, char text[MOMENT_BYTES])
{
    struct tm parts;

    strftime(text, MOMENT_BYTES, "%Y-%m-%dT%H:%M:%S%z",
        clock_local((time_t) (at_ns / NS_PER_S), &parts));
    return text;
}
