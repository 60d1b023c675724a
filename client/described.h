#ifndef CLIENT_DESCRIBED_H
#define CLIENT_DESCRIBED_H

/* described - the answer of knarr_describe or knarr_describe_copy, kept after the callback. */

#include "client/knarr.h"

#include <stdio.h>

struct described {
    struct knarr_entry entry; /* of its texts, only `attributes` is valid */
    char attributes[KNARR_ATTRIBUTES_BYTES + 1];
};

static inline bool
described_take(void *described, const struct knarr_entry *entry)
{
    struct described *self = described;

    self->entry = *entry;
    self->entry.attributes = self->attributes;
    snprintf(self->attributes, sizeof self->attributes, "%s", entry->attributes);
    return true;
}

#endif
