#ifndef ACTORS_JOURNAL_ALARM_OVERWRITTEN_H
#define ACTORS_JOURNAL_ALARM_OVERWRITTEN_H

/*
 * overwritten - remembers the hashes of overwritten files in a watched folder, so that its alarm
 * (alarm.h) can end when they are back. It covers only the *young* files, which the daily snapshot
 * lacks, and only those that a burst of changes has overwritten (bursts.h).
 *
 * Only its content tells that such a file is back. Its modification time cannot: ransomware that
 * keeps the times would seem to undo its attack with a second pass, and the photos of a camera whose
 * clock is ahead would never seem to return.
 */

#include "actors/journal/alarm/bursts.h"
#include "base/bytes.h"

#include <stddef.h>

/* A zeroed struct is empty. */
struct overwritten {
    struct overwritten_content *table;
    bool is_unsaved;
};

void overwritten_fini(struct overwritten *);
size_t overwritten_count(const struct overwritten *);

/* `digest` is the start of the content's hash. */
void overwritten_add(struct overwritten *, uint64_t digest, uint64_t at_ns);
/* Return true, and forget one such file, if the worst burst has overwritten this content. */
bool overwritten_take(struct overwritten *, uint64_t digest, const struct bursts *);

/* Forget what neither the worst nor the latest burst has overwritten. Return the rest, to be freed. */
struct bytes overwritten_save(struct overwritten *, const struct bursts *);
void overwritten_load(struct overwritten *, struct view saved);

#endif
