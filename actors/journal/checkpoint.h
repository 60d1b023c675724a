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
 * The flush follows all earlier steps on the primary. So after the flush, all changes logged before
 * the flush are durable there. Only then is the content of OpenViking's redirect maps known
 * (redirect/maps.c). The maps are also made durable before the catalog commits. One transaction
 * saves the rows, the cursors and the checkpoint's seq. A crash before the commit leaves the old
 * checkpoint and all later records.
 *
 * A directory rename that waits for its own flush does not delay the checkpoint. With two renaming
 * clients, some rename always waits.
 *
 * When the router ends, a last checkpoint follows the router's last change.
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
