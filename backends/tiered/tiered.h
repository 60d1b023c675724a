#ifndef BACKENDS_TIERED_TIERED_H
#define BACKENDS_TIERED_TIERED_H

/*
 * tiered - a place where some files have their content elsewhere. A stub is the entry of such a
 * file. The fallback reader reads the content from backups.
 *
 *     lookup, list      a stub appears like any other file
 *     read              of a stub: through the fallback reader, or fails with ELSEWHERE
 *     STUB              removes the content; the stub stays
 *     PUT               stores the content here, and removes the stub
 *     RENAME, REMOVE,   work on stubs as on other files
 *       CHMOD ...
 *
 * tiered wraps the kind of backend that stores the other files. The stubs are in memory, one set
 * for all handles of a place. The owner of the first handle loads the known stubs (tiered_know) and
 * saves later changes. A file that still exists under a stub is a remainder. A remainder is
 * invisible, and the next change of the path removes the remainder.
 *
 * While a place has no stubs, a change goes straight to the wrapped kind. Other threads may read
 * and list concurrently, and always see the file, even while its content leaves or comes back. If
 * the wrapped kind ends requests later, tiered does, too, except for listings. Then the caller must
 * not begin a change before earlier changes of overlapping paths have ended.
 */

#include "backends/backend.h"

extern const struct backend_kind backend_tiered; /* wraps kinds that end at once */
const struct backend_kind *tiered_kind(const struct backend_kind *wraps);

/* Create a stub at path, whatever is there. Unlike STUB, this call does not change the place. */
void tiered_know(struct backend *, const char *path, const struct entry *, struct view attributes);

#endif
