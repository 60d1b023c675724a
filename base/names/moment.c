#include "base/names/moment.h"

#include "base/clock.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NS_PER_S UINT64_C(1000000000)
#define MONTHS "mo"

enum { LAST_YEAR = 2200, DAY_S = 86400 };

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

static bool
parse_age(const char *text, uint64_t now_ns, struct period *period)
{
    char *unit;
    const uint64_t count = strtoull(text, &unit, 10);
    const uint64_t unit_ns = moment_unit_seconds(unit) * NS_PER_S;
    uint64_t at_ns;

    if (!isdigit((unsigned char) *text) || unit_ns == 0 || count >= now_ns / unit_ns)
        return false;
    at_ns = now_ns - count * unit_ns;
    if (strcmp(unit, MONTHS) == 0 && count > 0 && !subtract_months(now_ns, (int) count, &at_ns))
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

/* Parse a date, or the name of a day. Returns the rest of the text, or NULL. */
static const char *
parse_day(const char *text, uint64_t now_ns, struct tm *day)
{
    static const char *const names[] = { "today", "yesterday" };
    struct tm date = { 0 };
    const char *rest = isdigit((unsigned char) *text) ? strptime(text, "%Y-%m-%d", &date) : NULL;

    for (int days_ago = 0; days_ago < 2 && !rest; days_ago++)
        if (strncmp(text, names[days_ago], strlen(names[days_ago])) == 0) {
            rest = text + strlen(names[days_ago]);
            clock_local((time_t) (now_ns / NS_PER_S), &date);
            date.tm_mday -= days_ago;
            timegm(&date);
        }
    *day = (struct tm){ .tm_year = date.tm_year,
        .tm_mon = date.tm_mon,
        .tm_mday = date.tm_mday,
        .tm_isdst = -1 };
    timegm(&date);
    return date.tm_mday == day->tm_mday ? rest : NULL; /* there is no 30 February */
}

/* Parse HH:MM[:SS[.FRACTION]], and note its last unit. Returns the rest of the text, or NULL. */
static const char *
parse_clock(const char *text, struct tm *parts, uint64_t *fraction_ns, uint64_t *unit_ns)
{
    *unit_ns = 60 * NS_PER_S;
    text = strptime(text, "%H:%M", parts);
    if (!text || *text != ':')
        return text;
    *unit_ns = NS_PER_S;
    text = strptime(text, ":%S", parts);
    if (!text || *text != '.')
        return text;
    for (text++; isdigit((unsigned char) *text); text++)
        if (*unit_ns > 1) {
            *unit_ns /= 10;
            *fraction_ns += (uint64_t) (*text - '0') * *unit_ns;
        }
    return text;
}

/* `zone` NULL: local time. */
static time_t
seconds_of(struct tm parts, const struct tm *zone)
{
    return zone ? timegm(&parts) - zone->tm_gmtoff : mktime(&parts);
}

static bool
parse_date(const char *text, uint64_t now_ns, struct period *period)
{
    struct tm parts, offset = { 0 };
    const char *rest = parse_day(text, now_ns, &parts);
    uint64_t fraction_ns = 0, unit_ns = 0;
    const struct tm *zone;
    time_t seconds;

    if (rest && (*rest == ' ' || *rest == 'T'))
        rest = parse_clock(rest + 1, &parts, &fraction_ns, &unit_ns);
    zone = rest && *rest ? &offset : NULL;
    if (zone)
        rest = strptime(rest, "%z", &offset);
    if (!rest || *rest || parts.tm_year + 1900 > LAST_YEAR)
        return false;
    seconds = seconds_of(parts, zone);
    parts.tm_mday++;
    if (unit_ns == 0) /* a day may have 23 or 25 hours */
        unit_ns = (uint64_t) (seconds_of(parts, zone) - seconds) * NS_PER_S;
    period->first_ns = (uint64_t) seconds * NS_PER_S + fraction_ns;
    period->last_ns = period->first_ns + unit_ns - 1;
    return seconds > 0;
}

bool
moment_parse_period(const char *text, uint64_t now_ns, struct period *period)
{
    return parse_age(text, now_ns, period) || parse_epoch(text, period) ||
        parse_date(text, now_ns, period);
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
