#ifndef TESTS_HISTORY_REPLAY_NOOP_REMOVALS_H
#define TESTS_HISTORY_REPLAY_NOOP_REMOVALS_H

/*
 * noop_removals - checks removals that were answered "done" without a seq.
 *
 * Such an answer means that the path did not exist, and the removal leaves no other trace. The
 * answer is wrong if a write of the path was acknowledged earlier, and no operation that began
 * before the answer can have removed the file since.
 */

#include "tests/history/history.h"
#include "tests/history/violations.h"

void noop_removals_check(const struct op_history *, struct violations *);

#endif
