#ifndef ACTORS_JOURNAL_CHECKPOINT_H
#define ACTORS_JOURNAL_CHECKPOINT_H

/*
 * checkpoint - makes the primary and the catalog durable, so that the journal can drop its old
 * records.
 *
 *     rotate ──▶ flush the primary ────────▶ save the cursors, commit the catalog,
 *                          ▲          │      release the segments before
 *                          └─ maps ◀──┘
 *
 * We first begin a new segment of the log, and then flush the primary. That flush waits for the
 * changes that are already on their way, so afterwards all that was logged before it is durable.
 * Only then do we know what the .redirect.json files must say, the *maps* that list a directory's
 * redirected files (redirect/maps.c). If we write any, we flush once more.
 *
 * One transaction then saves the catalog's rows, each backup's cursor and the checkpoint's seq. A
 * crash before that commit leaves the old checkpoint and all later records.
 *
 * The rename of a directory needs a flush of its own before it runs. We don't wait for such a
 * rename, because with two renaming clients there would always be one.
 *
 * When the server stops, a last checkpoint follows the router's last change.
 */

#include "actors/journal/core/context.h"

void checkpoint_open(struct journal *);
void checkpoint_close(struct journal *);
/* Begin a checkpoint if one is due. At a stop, send FINISHED after the last checkpoint. */
void checkpoint_consider(struct journal *);
/* Begin a checkpoint now. `ended` runs after its success, or is NULL. */
void checkpoint_begin(struct journal *, void (*ended)(struct journal *));
void on_finish(void *, struct envelope *);

#endif
