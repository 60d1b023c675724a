#ifndef BACKENDS_OPENVIKING_METAFILE_INTERNAL_H
#define BACKENDS_OPENVIKING_METAFILE_INTERNAL_H

/*
 * metafile_internal - the counterparts of the functions in metafile.h for a primary in a bucket.
 * metafile.c calls them, and metafile_store.c implements them with the calls of backends/backend.h.
 */

#include "backends/openviking/metafile.h"

enum { METAFILE_MODE = 0644 };

#define METAFILE_SEQ UINT64_MAX /* change.seq of all our changes, which never overlap */

/* Return the file's path, with `before` in front of the name. The caller frees the path. */
char *metafile_path(const struct metafile *, const char *before);

enum outcome stored_read(const struct metafile *, size_t bytes_max, char **text, size_t *length,
    struct report *);
/* Rename a damaged file, so that its name begins with METAFILE_ASIDE. */
bool stored_set_aside(const struct metafile *);
enum outcome stored_remove(const struct metafile *, struct report *);

enum outcome stored_begin(const struct metafile *, struct upload **, struct report *);
enum outcome stored_write(struct upload *, struct view, struct report *);
void stored_drop(struct upload **);

#endif
