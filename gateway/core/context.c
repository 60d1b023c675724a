#include "gateway/core/context.h"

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
