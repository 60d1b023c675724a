#ifndef TESTS_SIM_PROMOTIONS_ROLES_H
#define TESTS_SIM_PROMOTIONS_ROLES_H

/*
 * roles - what both kinds of promotion do to a world.
 *
 * The checkers number places by their role, so place 0 is always the primary. A promotion only
 * exchanges the devices behind two numbers:
 *
 *     place     0     1     2                         0     1     2
 *     device    d0    d1    d2    ── promote b2 ──▶   d2    d1    d0
 *     name            b1    b2                              b1    c2, or b2 again
 */

#include <stdbool.h>
#include <stdint.h>

struct conf;

/* Return true if the settings allow this backup to become the primary. */
bool roles_is_suited(unsigned backup);
/* Pick one of these backups, each a bit. 0: there is none. */
unsigned roles_pick(unsigned backups, uint64_t chance);

/* Write the next ov.conf beside the present one, and read it. `old_name` is NULL after a loss. */
struct conf *roles_draft(const char *backup, const char *old_name);
void roles_save_draft(void);

/* Let a kill or a power cut strike within so many changes of disks, in some cases. */
void roles_plan_crash(uint64_t per_mille, uint64_t changes);

/* Return true if the backup's marker says that it is a primary. */
bool roles_is_marked(unsigned backup);
/* Tell the world that the backup and the primary have changed places. */
void roles_swap(unsigned backup, bool renames);

#endif
