#ifndef TESTS_HISTORY_REPLAY_GLANCES_H
#define TESTS_HISTORY_REPLAY_GLANCES_H

/*
 * glances - checks the results of client reads, after the replay of the whole history.
 *
 *     versions of a path    0    1    2    3    4    5
 *                                     └ the floor: this version, or a later version
 *                                       whose change began before the read ended
 */

#include "tests/history/verdict.h"
#include "tests/history/world.h"

void glances_check(struct world *, const struct history *, struct verdict *);

#endif
