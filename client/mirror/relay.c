#include "client/mirror/relay.h"

#include "client/put.h"

#include <string.h>

struct stream {
    struct relay *relay;
    struct knarr_result read; /* the last read */
    uint64_t offset;
    char *into;
};

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct stream *self = context;

    (void) size;
    memcpy(self->into, bytes, length);
    self->into += length;
    return true;
}

static ssize_t
read_more(void *context, void *into, size_t capacity)
{
    struct stream *self = context;
    struct relay *relay = self->relay;
    uint64_t got;

    self->into = into;
    if (self->read.version != 0 && self->offset == self->read.size)
        return 0;
    knarr_result_clear(&self->read);
    if (knarr_get(relay->reader, relay->source, self->offset, capacity, take, self,
            &relay->read_options, &self->read) != KNARR_DONE)
        return -1;
    got = (uint64_t) (self->into - (char *) into);
    relay->read_options.version = self->read.version;
    self->offset += got;
    frontend_count(relay->frontend, 0, got);
    return (ssize_t) got;
}

enum knarr_outcome
relay_put(struct relay *relay, struct knarr *writer, const char *uri,
    const struct knarr_write_options *write_options, struct knarr_result *result)
{
    struct stream self;

    do {
        self = (struct stream){ .relay = relay };
        knarr_put(writer, uri, KNARR_SIZE_UNKNOWN, read_more, &self, write_options, result);
    } while (put_may_start_again(writer, result));
    if (self.read.outcome != KNARR_DONE) {
        knarr_result_clear(result);
        *result = self.read;
    }
    return result->outcome;
}
