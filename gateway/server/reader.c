#include "gateway/server/reader.h"

#include "base/outcome.h"
#include "gateway/server/direct.h"

#include <stdio.h>
#include <string.h>

struct part {
    char *into;
    size_t length, capacity;
    uint64_t size; /* of the whole file */
};

static bool
take(void *context, const void *bytes, size_t length, uint64_t size)
{
    struct part *part = context;

    part->size = size;
    if (length > part->capacity - part->length)
        length = part->capacity - part->length;
    memcpy(part->into + part->length, bytes, length);
    part->length += length;
    return true;
}

static ssize_t
report_changed(struct reader *self)
{
    self->result.outcome = KNARR_RETRY;
    snprintf(self->result.cause, sizeof self->result.cause, "%s", cause_name(CAUSE_CONFLICT));
    snprintf(self->result.code, sizeof self->result.code, "%s", cause_code(CAUSE_CONFLICT));
    snprintf(self->result.reason, sizeof self->result.reason,
        "%.400s was changed while it was read", self->uri);
    return -1;
}

ssize_t
reader_more(void *reader, void *into, size_t capacity)
{
    struct reader *self = reader;
    const struct knarr_read_options options = { .consistency = self->consistency,
        .min_seq = self->min_seq,
        .version = self->version };
    struct part part = { .into = into,
        .capacity = capacity < self->length ? capacity : (size_t) self->length };

    if (part.capacity == 0)
        return 0;
    if (knarr_get(self->knarr, self->uri, self->offset, part.capacity, take, &part, &options,
            &self->result) != KNARR_DONE)
        return -1;
    self->version = self->result.version;
    strcpy(self->source, self->result.source);
    if (self->length == UINT64_MAX)
        self->length = part.size > self->offset ? part.size - self->offset : 0;
    self->offset += part.length;
    self->length -= part.length;
    if ((part.length == 0 && self->length > 0) || (self->size && self->size != part.size))
        return report_changed(self);
    knarr_result_clear(&self->result);
    return (ssize_t) part.length;
}

ssize_t
reader_more_direct(struct reader *self, const struct request *request, int fd, void *into,
    size_t capacity)
{
    const size_t length = capacity < self->length ? capacity : (size_t) self->length;

    if (fd < 0 || direct_read(request, fd, into, length, self->offset) != (ssize_t) length)
        return -1;
    self->offset += length;
    self->length -= length;
    return (ssize_t) length;
}
