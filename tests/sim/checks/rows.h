#ifndef TESTS_SIM_CHECKS_ROWS_H
#define TESTS_SIM_CHECKS_ROWS_H

/*
 * rows - the catalog has a row for each path that clients see, and no other row.
 */

#include "tests/history/snapshot.h"

void rows_check(const struct snapshot *primary); /* after the last run */

#endif
