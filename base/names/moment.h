#ifndef BASE_NAMES_MOMENT_H
#define BASE_NAMES_MOMENT_H

/*
 * moment - reads a point in time from the command line.
 *
 *     2026-05-12                       the start of the day, in local time
 *     2026-05-12 10:02[:03[.25]]       local time; 'T' may replace the space
 *     2026-05-12T10:02:03Z             UTC, or with an offset such as +02:00 (RFC 3339)
 *     45s  90m  2h  3d                 so long before `now_ns`
 */

#include <stdbool.h>
#include <stdint.h>

/* Times are ns since 1970. False for any other text, and outside the years 1970 to 2200. */
bool moment_parse(const char *text, uint64_t now_ns, uint64_t *at_ns);

enum { MOMENT_BYTES = 48 };

/* "2026-05-12T10:02:03.250000000+0200": the exact time, for moment_parse(). Returns `text`. */
const char *moment_print(uint64_t at_ns, char text[MOMENT_BYTES]);

#endif
