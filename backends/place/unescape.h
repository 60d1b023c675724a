#ifndef BACKENDS_PLACE_UNESCAPE_H
#define BACKENDS_PLACE_UNESCAPE_H

/*
 * unescape - turns a downloaded bucket into a backup on a disk. A bucket escapes some characters in
 * its names (base/bucket/escaping.h), and the files on a disk must have their real names. A backup
 * calls this when the place's marker (marker.h) says that the names are still escaped.
 */

#include "backends/place/marker.h"

/*
 * Rename "C!2B!2B" to "C++", and so on, and record that in the place's marker. An escaped name
 * stays if its real name is taken. Safe to repeat after a crash.
 */
enum outcome place_unescape(const struct backend_kind *, const struct backend_args *,
    const struct marker *, struct report *);

#endif
