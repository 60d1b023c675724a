#ifndef TESTS_HISTORY_EFFECT_H
#define TESTS_HISTORY_EFFECT_H

/*
 * effect - how an operation changes each affected path.
 *
 *     applied    the operation succeeded, at this position in the order
 *     possible   the operation may happen here, may have happened earlier, or never happens
 */

#include "tests/history/verdict.h"
#include "tests/history/world.h"

void effect_applied(struct world *, struct op *, struct verdict *);

/*
 * Add the possible effects of an unanswered operation.  `is_first`: the operation cannot have
 * happened earlier.  Return true if possibilities were added.
 */
bool effect_possible(struct world *, struct op *, bool is_first);

/* Return true if the order of the two operations matters. */
bool effect_conflicts(const struct op *, const struct op *);

#endif
