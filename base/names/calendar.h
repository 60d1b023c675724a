#ifndef BASE_NAMES_CALENDAR_H
#define BASE_NAMES_CALENDAR_H

/*
 * calendar - the dates for {calendar:NAME} in a URI.
 *
 *     today, yesterday, tomorrow   2026/05/07       year, month, day   2026, 05, 07
 *     ym, yq, yw                   2026/05, 2026/Q2, 2026/w19
 *     quarter, week                Q2, 19
 *
 * Dates are in local time. Weeks, and the year of `yw`, follow ISO 8601.
 */

#include "base/view.h"

#include <stddef.h>
#include <time.h>

enum { CALENDAR_BYTES = 64 };

extern const char calendar_names[]; /* all names with commas, for messages */

/* Write the text with a NUL and return its length; 0 for an unknown name. */
size_t calendar_text(struct view name, time_t now, char into[CALENDAR_BYTES]);

#endif
