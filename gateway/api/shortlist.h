#ifndef GATEWAY_API_SHORTLIST_H
#define GATEWAY_API_SHORTLIST_H

/*
 * shortlist - keeps the first entries of an answer, however many a walk finds, and in whatever order.
 * They are sorted by a rank, and then by their member `uri`.
 */

#include "gateway/request/request.h"

/* Set the limit, which must not be 0, and zero the rest. */
struct shortlist {
    size_t limit;
    bool has_more; /* entries were dropped; final only after shortlist_finish() */
    struct shortlist_item *at;
    size_t count;
};

void shortlist_add(struct shortlist *, uint64_t rank, json_t *take_entry);
/* Return the entries as an array, and free the rest. NULL: they are too large, and that is answered. */
json_t *shortlist_finish(struct shortlist *, struct request *);

#endif
