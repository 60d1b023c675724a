#ifndef ACTORS_JOURNAL_CORE_LADDER_H
#define ACTORS_JOURNAL_CORE_LADDER_H

/*
 * ladder - tells how old a row is at least, from its position alone. All functions are pure.
 *
 * A rung says that all rows up to its position were stored by its time. A row counts as stored at the
 * first rung that covers it, so it never seems older than it is. It may seem younger, because only the
 * last rung of each period stays:
 *
 *     age of the rung     period
 *     ----------------    --------
 *     up to two days      an hour
 *     up to 400 days      a day
 *     beyond              8 days
 *
 * The times must never go back, so they are times of use (rows/ages.h).
 */

#include "base/bytes.h"

#include <stdint.h>

struct ladder {
    struct rung {
        uint64_t use_ns, position;
    } * rungs; /* the oldest first */
    size_t count;
};

/* Record that the rows up to `position` exist at this time. */
void ladder_note(struct ladder *, uint64_t use_ns, uint64_t position);
/* Return the position up to which all rows are at least so old at this time; or 0. */
uint64_t ladder_find(const struct ladder *, uint64_t use_ns, uint64_t days);

/* Append a RUNG for each rung. */
void ladder_pack(const struct ladder *, struct bytes *);
/* Make a ladder of the RUNGs among these messages. */
struct ladder ladder_unpack(struct view messages);
void ladder_fini(struct ladder *);

#endif
