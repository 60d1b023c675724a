#ifndef ACTORS_JOURNAL_FEED_WAITS_H
#define ACTORS_JOURNAL_FEED_WAITS_H

/*
 * waits - holds back the answer to a client until enough backups have its change, or all changes so
 * far. feed.h explains the cursor, and how rows go first.
 *
 * A backup has acknowledged in either of two cases:
 *
 *     narrow   The wait has a few rows, which go first. The backup has applied each of these rows,
 *              or a later row of the same path.
 *     wide     The backup has applied the whole catalog as of the wait, or of a later moment. No
 *              path in the wait's trees has failed.
 *
 * The cursor alone shows nothing, because a later change moves a row behind the cursor. After a
 * rename, a later row of the old name does not stand for the content. The wait then becomes wide.
 * The same holds for a later row of a removed directory: older tombstones below may be pending.
 *
 * A cache in memory never acknowledges. `--wait` and `wait` also wait for caches, but their
 * answers count no copy in a cache.
 */

#include "actors/journal/core/context.h"

/*
 * Offer the rows of an applied change, which follow the position. Answer its client, or begin a
 * wait. The answer also waits until `held_until_ms`, or until waits_release() of its directory.
 */
void waits_begin(struct journal *, const struct op *, uint64_t position, uint64_t held_until_ms);
void waits_release(struct journal *, const char *directory);
/*
 * Extend the waits for the path to the end of the catalog, because their result is now in a later
 * row: a rename has replaced a failed row, or the inspection has found what a failed change did.
 */
void waits_extend(struct journal *, const char *path);
void waits_review(struct journal *, unsigned backup); /* the backup's state has changed */
uint64_t waits_answer(struct journal *);              /* returns the next deadline */
void waits_renumber(struct journal *, const unsigned old_index[]); /* after a reload */
void on_await(void *, struct envelope *);
void on_cancel_wait(void *, struct envelope *);

#endif
