#ifndef TESTS_HISTORY_COUNTERS_H
#define TESTS_HISTORY_COUNTERS_H

/*
 * counters - every item ends in exactly one state, so the numbers add up.
 *
 *     BACKUP ACCEPTED APPLIED SUPERSEDED EXCLUDED REFUSED PENDING   one line per backup
 */

#include "tests/history/violations.h"

#include <stdbool.h>

/* Check a line.  Return false if the line does not have this format. */
bool counters_check(const char *line, struct violations *);

#endif
