#ifndef TESTS_HISTORY_REPLAY_ORDER_H
#define TESTS_HISTORY_REPLAY_ORDER_H

/*
 * order - the position of other events in the sequence of applied changes.
 *
 * Applied changes with a seq have a total order. The server chose the order, and the order must
 * agree with real time. Slot i is the gap before change i; slot `count` follows the last change.
 */

#include "tests/history/history.h"
#include "tests/history/violations.h"

struct order {
    struct op **ops; /* applied, by seq */
    size_t count;
    struct edge *by_end;
};

void order_init(struct order *, const struct op_history *, struct violations *);
void order_fini(struct order *);

/* Return the first slot after all changes that ended before `ns`. */
size_t order_slot_after(const struct order *, uint64_t ns);

#endif
