#include "gateway/core/context.h"

#include "client/batch.h"

enum {
    BUFFER_BYTES = 1 << 20,
    BUFFER_BYTES_MIN = 64 << 10,
    BUFFERED_BYTES = 256 << 20, /* of all requests; above, each request gets less */
};

size_t
gateway_buffer_bytes(const struct gateway *self, const struct budget *budget)
{
    const bool is_tight = self->buffered >= BUFFERED_BYTES || budget_is_tight(budget);

    return is_tight ? BUFFER_BYTES_MIN : BUFFER_BYTES;
}

struct batch *
gateway_batch_new(struct gateway *self, struct knarr *session)
{
    struct batch *batch = batch_new(session, false);

    batch_share_memory(batch, &self->buffered, BUFFERED_BYTES);
    return batch;
}
