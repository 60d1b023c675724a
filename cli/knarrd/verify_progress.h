#ifndef CLI_KNARRD_VERIFY_PROGRESS_H
#define CLI_KNARRD_VERIFY_PROGRESS_H

/*
 * verify_progress - the progress line of `verify`, for one backup at a time.
 *
 * A child compares, and has no terminal (places/child.h).  So the child counts in shared memory, and
 * the parent draws the line at each beat.  Without a terminal, all functions do nothing.
 */

#include "backends/backend.h"

/* In the parent. */
void verify_progress_begin(void);
void verify_progress_draw(void);
void verify_progress_clear(void); /* before other output */

/* In the child: walks the primary for the totals, and counts an entry of the primary. */
void verify_progress_measure(const struct backend_kind *, struct backend *);
void verify_progress_add(const struct entry *);

#endif
