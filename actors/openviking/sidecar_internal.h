#ifndef ACTORS_OPENVIKING_SIDECAR_INTERNAL_H
#define ACTORS_OPENVIKING_SIDECAR_INTERNAL_H

/* sidecar_internal - the functions of sidecar_store.c, for a primary in a bucket. */

#include "actors/openviking/sidecar.h"

enum { SIDECAR_MODE = 0644 };

#define SIDECAR_SEQ UINT64_MAX /* for all changes; they never overlap */

/* `before` is a prefix for the name. */
char *sidecar_path(const struct sidecar *, const char *before);

enum outcome stored_read(const struct sidecar *, size_t bytes_max, char **text, size_t *length,
    struct report *);
bool stored_set_aside(const struct sidecar *);
enum outcome stored_remove(const struct sidecar *, struct report *);

enum outcome stored_begin(const struct sidecar *, struct stored_draft **, struct report *);
enum outcome stored_write(struct stored_draft *, struct view, struct report *);
/* Completes the object.  Call stored_drop() afterwards. */
enum outcome stored_end(struct stored_draft *, struct report *);
void stored_drop(struct stored_draft **);

#endif
