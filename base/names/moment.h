#ifndef BASE_NAMES_MOMENT_H
#define BASE_NAMES_MOMENT_H

/*
 * moment - parses a time that a user has typed, such as the argument of --at, and prints one in a
 * form that parses again.
 *
 *     2026-05-12  today  yesterday     a day in local time
 *     2026-05-12 10:02[:03[.25]]       any of these days with a time; 'T' may replace the space
 *     2026-05-12T10:02:03Z             UTC, or with an offset such as +02:00 (RFC 3339)
 *     10:02                            the latest such time that has passed
 *     45s  90min  2h  3d  1w  6mo      so long before `now_ns`; 90m is also minutes
 *     now  2 hours ago  1 year ago     likewise
 *     Tue May 12 10:02:03 CEST 2026    the English output of date(1), in UTC or the local zone
 *     1778572923                       seconds, ms or ns since 1970, as in our JSON
 *
 * A day or a second is a period. "Since" and "before" refer to its start. "At" refers to its end,
 * because a change that we show as 10:02:03 happened within that second. But a minute is only its
 * start: whoever says 10:02 does not want the accident of 10:02:16.
 *
 * A zone needs a clock time before it, so that 2026-05-12-10:02 is not misread. A local time that
 * occurs twice needs a zone.
 *
 * All numbers are ns since 1970. The parsers return false for any other text, and outside the years
 * 1970 to 2200.
 */

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#define MOMENT_EXAMPLES "'2026-05-12 10:02', yesterday, 90min, 2h, 3d, 1w, 6mo"

struct period {
    uint64_t first_ns, last_ns;
};

/* Return why the parsers refuse a text, as words that follow it in a message; or NULL. */
const char *moment_flaw(const char *text, uint64_t now_ns);

bool moment_parse_period(const char *text, uint64_t now_ns, struct period *);
/* Give the start of the period. */
bool moment_parse(const char *text, uint64_t now_ns, uint64_t *at_ns);
/* Give the end of the period, or now if it has not ended. False if it has not begun, either. */
bool moment_parse_at(const char *text, uint64_t now_ns, uint64_t *at_ns);

/* Return true if the clocks go back, so that they show this local time twice. */
bool moment_occurs_twice(const struct tm *local);

/*
 * Return the seconds in a unit, or 0. Here a month has 30 days, while an age follows the calendar.
 */
uint64_t moment_unit_seconds(const char *unit);

/*
 * Return true for an age with a bare "m" or "M", which means months in restic and Borg. A command
 * that deletes by age must refuse it: whoever wants to keep six months would keep six minutes.
 */
bool moment_is_ambiguous(const char *text);
#define MOMENT_AMBIGUOUS \
    "could mean minutes or months. Give one number with min or mo, such as 6min or 6mo"

enum { MOMENT_BYTES = 48 };

/* "2026-05-12T10:02:03.250000000+0200": the exact time, for moment_parse(). Returns `text`. */
const char *moment_print(uint64_t at_ns, char text[MOMENT_BYTES]);
/*
 * "2026-05-12T10:02:03+0200": for a sentence, while a command gets the exact time. The offset is for
 * a reader in another time zone; the command line itself uses text_time().
 */
const char *moment_print_second(uint64_t at_ns, char text[MOMENT_BYTES]);

#endif
