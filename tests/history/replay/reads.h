#ifndef TESTS_HISTORY_REPLAY_READS_H
#define TESTS_HISTORY_REPLAY_READS_H

/*
 * reads - checks the results of client reads, after the replay of the whole history.
 *
 *     versions of a path    0    1    2    3    4    5
 *                                     └ the floor: this version, or a later version
 *                                       whose change began before the read ended
 */

#include "tests/history/path_tree.h"
#include "tests/history/violations.h"

void reads_check(struct path_tree *, const struct op_history *, struct violations *);

#endif
