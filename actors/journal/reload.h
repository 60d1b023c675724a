#ifndef ACTORS_JOURNAL_RELOAD_H
#define ACTORS_JOURNAL_RELOAD_H

/*
 * reload - switches the journal to the next configuration, while clients go on writing.
 *
 *     RECONFIGURE ──▶ a checkpoint ──▶ the change ──RECONFIGURE──▶ verifier ▶ reader ▶ router
 *                  the supervisor ◀── the journal ◀──RECONFIGURED──────────────────────┘
 *
 * The catalog must know of a new or removed backup before the first record that relies on this. The
 * catalog may only commit with a checkpoint, so the change happens directly after a checkpoint.
 *
 *     a backup                                 its actor    its waiting clients
 *     -------------------------------------    ---------    -------------------
 *     same place, with any index and policy    continues    stay
 *     other settings of the place, or down     is new       stay
 *     new, or begins empty                     is new       none
 *     removed                                  ends         end
 *
 * A new actor gets a new serial number, so the journal ignores late messages of the old actor. The
 * supervisor starts the new actor later; until then, messages wait in its mailbox.
 */

#include "actors/journal/core/context.h"

void reload_open(struct journal *, journal_describe *describe, void *context);
void reload_close(struct journal *);
bool reload_awaits_checkpoint(const struct journal *);
void reload_committed(struct journal *); /* after a checkpoint, before recalls_resume() */
/* Convert the targets of a new change, if the router still has the old configuration. */
void reload_translate(struct journal *, struct op *);
void on_reconfigure(void *, struct envelope *);
void on_reconfigured(void *, struct envelope *);

#endif
