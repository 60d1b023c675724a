#ifndef CLI_KNARR_DESCRIBED_H
#define CLI_KNARR_DESCRIBED_H

/*
 * described - keeps the answer of knarr_describe or knarr_describe_copy after the callback.
 */

#include "client/knarr.h"

#include <stdio.h>

struct described {
    struct knarr_entry entry; /* without the texts */
    char attributes[KNARR_ATTRIBUTES_BYTES + 1];
};

/* A callback of type knarr_found. */
static inline bool
described_take(void *context, const struct knarr_entry *entry)
{
    struct described *self = context;

    self->entry = *entry;
    snprintf(self->attributes, sizeof self->attributes, "%s", entry->attributes);
    return true;
}

#endif
