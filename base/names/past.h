#ifndef BASE_NAMES_PAST_H
#define BASE_NAMES_PAST_H

/*
 * past - the path of a file as it was at an earlier time.
 *
 *     /.knarr-at/1778580123000000000/default/resources/a.txt
 *                └─ ns since 1970 ─┘└──── the plain path ───┘
 *
 * No such directory exists. A backend that keeps versions answers lookups, reads and listings of
 * these paths from its versions. The time is part of the path, so wrappers, workers and messages
 * need no field for the time.
 *
 * A listing has exactly the files of that time, but may have directories without a file. A lookup
 * finds only files for certain.
 */

#include "base/names/path.h"

#include <stdint.h>

/* The caller frees the result. `at_ns` is greater than 0. */
char *past_path(uint64_t at_ns, const char *path);

/* The time in a path of the past; 0 for any other path. */
uint64_t past_time(struct view path);

/* The plain path: a part of `path`, or "/". Any other path is returned unchanged. */
struct view past_plain(struct view path);

#endif
