#ifndef TESTS_SIM_LOSSES_H
#define TESTS_SIM_LOSSES_H

/*
 * losses - the primary's disk or its catalog is lost, and the operator runs `knarr recover`.
 *
 *     server ──crash──▶ loss ──▶ recovery ──▶ server
 *                                 ▲   │ a crash: the same command again
 *                                 └───┘
 *
 * A backup's disk may be unplugged meanwhile. tests/history/replay/loss.h says what must come back.
 */

#include "tests/sim/world.h"

struct conf;

void losses_new(void);

/* Actions. Both take effect when the run ends. `chance` chooses the kind of loss. */
void losses_plan(uint64_t chance);
void losses_plan_unplug(unsigned backup);

void losses_before_cut(void);    /* after each run, before a power cut changes the disks */
void losses_after_run(enum end); /* may lose the primary */
bool losses_need_recovery(void);
unsigned losses_promoted_backup(void);       /* of the recovery that is needed; or 0 */
noreturn void losses_recover(struct conf *); /* a run, instead of the server */
void losses_plug_in(void);                   /* all disks */

/* Note a client's change. A recovery point with it shows that an absent backup is behind. */
void losses_note_change(uint64_t began_ns, uint64_t seq);
/*
 * Return true if the place may have files that a recovery has missed, so it needs `knarr backup accept`
 * or `knarr backup rescue`. The primary is place 0.
 */
bool losses_excuse(unsigned backup);
/*
 * Add a write to the script for each file that a recovery has named as missing, because its row may
 * wait for content until then. Return false if there is no such file.
 */
bool losses_give_up_missing(void);

#endif
