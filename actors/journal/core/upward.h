#ifndef ACTORS_JOURNAL_CORE_UPWARD_H
#define ACTORS_JOURNAL_CORE_UPWARD_H

/*
 * upward - the only call from a lower part of the journal to a higher part.
 *
 * tests/form/layers.sh refuses every such call that this header does not declare.
 */

#include "actors/journal/core/context.h"

/*
 * End the row that a standby has received; cluster/standby.c. On a standby, the client of each
 * change is the cluster part, not the router. So changes/ gives its answer here. A message would
 * arrive one turn later, when the session may be another.
 */
void standby_end_row(struct journal *, uint64_t number, enum outcome, const struct report *);

#endif
