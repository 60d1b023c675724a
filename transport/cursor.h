#ifndef TRANSPORT_CURSOR_H
#define TRANSPORT_CURSOR_H

/*
 * cursor - how far a client or a region has followed the catalog (actors/journal/feed/polls.h), and
 * the text in which that travels. Only knarr's own programs look inside.
 */

#include "base/view.h"

#include <stdint.h>

enum { CURSOR_BYTES = 112 };

struct cursor {
    uint64_t lineage;
    uint64_t run, seq; /* the server's run and its newest change, when it wrote this cursor */
    uint64_t term;     /* in a cluster, if that change is of the present term; else 0 */
    uint64_t since; /* the end of the catalog when the client began; it needs no older tombstone */
    uint64_t position; /* the client has the rows up to here */
};

const char *cursor_print(const struct cursor *, char text[CURSOR_BYTES]);
bool cursor_parse(struct cursor *, struct view text);

#endif
