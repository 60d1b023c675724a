#include "actors/runtime/held.h"

#include "base/memory.h"

#include <utlist.h>

struct held {
    struct held *next;
    struct body body;
    size_t left; /* bytes not consumed yet */
};

static size_t
drop_first(struct held **held)
{
    struct held *first = *held;
    const size_t length = body_view(&first->body).length;

    *held = first->next;
    body_clear(&first->body);
    free(first);
    return length;
}

struct view
held_add(struct held **held, struct body *take)
{
    struct held *last = memory_new(sizeof *last);
    struct view bytes;

    body_move(&last->body, take);
    bytes = body_view(&last->body);
    last->left = bytes.length;
    LL_APPEND(*held, last);
    return bytes;
}

size_t
held_consume(struct held **held, size_t bytes)
{
    size_t gone = 0;

    while (*held && bytes >= (*held)->left) {
        bytes -= (*held)->left;
        gone += drop_first(held);
    }
    if (*held)
        (*held)->left -= bytes;
    return gone;
}

void
held_drop(struct held **held)
{
    while (*held)
        drop_first(held);
}
