#ifndef ACTORS_JOURNAL_ALARM_LOST_HASHES_H
#define ACTORS_JOURNAL_ALARM_LOST_HASHES_H

/*
 * lost_hashes - a table of contents that a watched folder has lost, each with the time of its loss. The
 * alarm (alarm.h) has one each for overwritten files, removed ones, and an accepted loss.
 *
 * Only its content tells that a file is back. Its modification time cannot: ransomware that keeps the
 * times would seem to undo its attack with a second pass, and the photos of a camera whose clock is
 * ahead would never seem to return.
 *
 * A `digest` is the start of a content's hash.
 */

#include "actors/journal/alarm/bursts.h"
#include "base/bytes.h"

#include <stddef.h>

/* A zeroed struct is empty. */
struct lost_hashes {
    struct lost_content *table;
    bool is_unsaved;
};

void lost_hashes_clear(struct lost_hashes *);
size_t lost_hashes_count(const struct lost_hashes *);

void lost_hashes_add(struct lost_hashes *, uint64_t digest, uint64_t at_ns); /* one more file */
void lost_hashes_add_all(struct lost_hashes *, const struct lost_hashes *more);
/* Return when the last file with this content was lost; or 0 if the table has none. */
uint64_t lost_hashes_time(const struct lost_hashes *, uint64_t digest);
void lost_hashes_take(struct lost_hashes *, uint64_t digest); /* one file less; there must be one */
/* Forget what no undo waits for: the losses outside the worst, a deferred and the latest burst. */
void lost_hashes_keep_bursts(struct lost_hashes *, const struct bursts *);

struct bytes lost_hashes_save(struct lost_hashes *); /* the caller frees the result */
void lost_hashes_load(struct lost_hashes *, struct view saved);

#endif
