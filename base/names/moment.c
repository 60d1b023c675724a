#include "base/names/moment.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NS_PER_S UINT64_C(1000000000)

enum { LAST_YEAR = 2200 };

static bool
parse_age(const char *text, uint64_t now_ns, uint64_t *at_ns)
{
    static const char units[] = "smhd";
    static const uint64_t seconds[] = { 1, 60, 3600, 86400 };
    char *end;
    const uint64_t count = strtoull(text, &end, 10);
    const char *unit = *end && !end[1] ? strchr(units, *end) : NULL;

    if (!unit || count >= now_ns / (seconds[unit - units] * NS_PER_S))
        return false;
    *at_ns = now_ns - count * seconds[unit - units] * NS_PER_S;
    return true;
}

/* Parse HH:MM[:SS[.FRACTION]]. Returns the rest of the text, or NULL. */
static const char *
parse_clock(const char *text, struct tm *parts, uint64_t *ns)
{
    uint64_t unit = NS_PER_S / 10;

    text = strptime(text, "%H:%M", parts);
    if (!text || *text != ':')
        return text;
    text = strptime(text, ":%S", parts);
    if (!text || *text != '.')
        return text;
    for (text++; isdigit((unsigned char) *text); text++, unit /= 10)
        *ns += (uint64_t) (*text - '0') * unit;
    return text;
}

bool
moment_parse(const char *text, uint64_t now_ns, uint64_t *at_ns)
{
    struct tm parts = { .tm_isdst = -1 }, zone = { 0 };
    const char *rest = strptime(text, "%Y-%m-%d", &parts);
    const int day = parts.tm_mday;
    uint64_t ns = 0;
    time_t seconds;
    bool has_zone;

    if (!isdigit((unsigned char) *text))
        return false;
    if (!rest)
        return parse_age(text, now_ns, at_ns);
    if (*rest == ' ' || *rest == 'T')
        rest = parse_clock(rest + 1, &parts, &ns);
    has_zone = rest && *rest;
    if (has_zone)
        rest = strptime(rest, "%z", &zone);
    if (!rest || *rest || parts.tm_year + 1900 > LAST_YEAR)
        return false;
    seconds = has_zone ? timegm(&parts) - zone.tm_gmtoff : mktime(&parts);
    *at_ns = (uint64_t) seconds * NS_PER_S + ns;
    return seconds > 0 && parts.tm_mday == day; /* there is no 30 February */
}

const char *
moment_print(uint64_t at_ns, char text[MOMENT_BYTES])
{
    const time_t seconds = (time_t) (at_ns / NS_PER_S);
    struct tm parts;
    size_t length =
        strftime(text, MOMENT_BYTES, "%Y-%m-%dT%H:%M:%S", localtime_r(&seconds, &parts));

    length += (size_t) snprintf(text + length, MOMENT_BYTES - length, ".%09u",
        (unsigned) (at_ns % NS_PER_S));
    strftime(text + length, MOMENT_BYTES - length, "%z", &parts);
    return text;
}
