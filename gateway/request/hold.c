/*
 * hold - charges the memory of an answer to the budget of readers (gateway/core/budget.h).
 */

#include "gateway/request/exchange.h"
#include "gateway/wire/json_weight.h"

#include <assert.h>

/* A link for an upload has a guest's connection, but is served like the key that signed it. */
struct budget *
exchange_budget(const struct exchange *self)
{
    struct gateway *gateway = self->request.gateway;

    if (self->is_stranger)
        return &gateway->strangers;
    if (!self->is_read_only)
        return NULL;
    return self->is_guest ? &gateway->guests : &gateway->readers;
}

struct budget *
exchange_share(const struct exchange *self)
{
    return self->is_guest ? &self->request.gateway->guests : exchange_budget(self);
}

static size_t
cost_of(size_t held)
{
    return held > SMALL_BYTES ? held : 0;
}

bool
request_hold(struct request *request, size_t bytes)
{
    struct exchange *self = request->exchange;
    const size_t cost = cost_of(self->held + bytes) - cost_of(self->held);

    if (cost == 0 || budget_take(exchange_budget(self), ANSWER_BYTES, cost)) {
        self->held += bytes;
        return true;
    }
    answer_error(request, CAUSE_BUSY, NULL,
        "links and read-only keys have no memory left for this answer; try again later, or ask "
        "for less");
    return false;
}

void
exchange_hold_only(struct exchange *self, size_t bytes)
{
    assert(bytes <= self->held);
    budget_return(exchange_budget(self), ANSWER_BYTES, cost_of(self->held) - cost_of(bytes));
    self->held = bytes;
}

bool
answer_add_item(struct request *request, json_t *list, json_t *take_item)
{
    json_array_append_new(list, take_item);
    return !request->exchange->is_read_only || request_hold(request, json_weight_of(take_item));
}
