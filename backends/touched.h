#ifndef BACKENDS_TOUCHED_H
#define BACKENDS_TOUCHED_H

/*
 * touched - the names in a directory that this process has changed since a moment.
 *
 * A backend reads a large directory once, and serves many pages from memory. Another handle may
 * change the directory meanwhile. So the reader watches the directory, and looks at the touched
 * names again. A page then shows every change that has ended.
 *
 * Places are not told apart: a touched name may be unchanged, or may not exist.
 */

#include "backends/backend.h"

/* Call after the change has had its effect, and before the change ends. */
void touched_note(const struct change *);

/* Call before the directory is read. */
struct touched *touched_new(const char *directory);
void touched_free(struct touched **);

/*
 * Pass the names since the last call to `each`, in any order, maybe more than once. False: too much
 * has changed, so read the directory again.
 */
bool touched_take(struct touched *, void (*each)(void *context, const char *name), void *context);

#endif
