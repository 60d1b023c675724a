#ifndef BACKENDS_SHORTHAND_H
#define BACKENDS_SHORTHAND_H

/*
 * shorthand - the common calls of backend.h with plain arguments instead of structs. They block the
 * whole thread, so they suit a caller that is no job on a fiber.
 */

#include "backends/backend.h"

enum outcome backend_lookup(const struct backend_kind *, struct backend *, const char *path,
    struct entry *, struct report *);

/* Like backend_lookup, and also read the attributes. */
enum outcome backend_describe(const struct backend_kind *, struct backend *, const char *path,
    struct entry *, struct attributes *, struct report *);

/* Apply a change with the complete content, if any. */
enum outcome backend_change(const struct backend_kind *, struct backend *, const struct change *,
    const void *content, struct report *);

enum outcome backend_flush(const struct backend_kind *, struct backend *, struct report *);

/* Read; the result is in the reading. */
enum outcome backend_read(const struct backend_kind *, struct backend *, struct reading *,
    struct report *);

/* Call `found` for every name in a directory, until `found` returns false. */
enum outcome backend_each(const struct backend_kind *, struct backend *, const char *path,
    bool (*found)(void *context, const char *name, const struct entry *), void *context,
    struct report *);

#endif
