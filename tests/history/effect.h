#ifndef TESTS_HISTORY_EFFECT_H
#define TESTS_HISTORY_EFFECT_H

/*
 * effect - how an operation changes each affected path.
 *
 *     applied    the operation succeeded, at this position in the order
 *     possible   the operation may happen here, may have happened earlier, or never happens
 */

#include "tests/history/path_tree.h"
#include "tests/history/violations.h"

void effect_applied(struct path_tree *, struct op *, struct violations *);

/*
 * Add the possible effects of an unanswered operation.  `is_first`: the operation cannot have
 * happened earlier.  Return true if possibilities were added.
 */
bool effect_possible(struct path_tree *, struct op *, bool is_first);

/* Return true if the order of the two operations matters. */
bool effect_conflicts(const struct op *, const struct op *);

#endif
