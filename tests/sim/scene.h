#ifndef TESTS_SIM_SCENE_H
#define TESTS_SIM_SCENE_H

/*
 * scene - a world whose script is written by hand, in tests/sim/scenes/.
 *
 *     backups disk                   the settings come first
 *     keep_days 3
 *     put /a 100000                  one client then takes the steps in order
 *     at row_ended kill              this step waits for a fault point, while the client goes on
 *     put /a 100001
 *     await                          until it has happened
 *
 * A seed names its crash by a count of changes, so it loses its meaning as the code changes. A scene
 * keeps its meaning, or fails because its point is never reached. It has the same checks as any other
 * world. docs/contributors/simulation.md lists the words.
 */

#include "tests/sim/plan/script.h"

/* Make the script of a new world. A mistake in the file ends the program with status 2. */
void scene_read(struct script *, const char *file);

void scene_perform(const struct action *); /* an ACTION_SCENE */
void scene_note_answer(const struct action *, uint64_t seq);
bool scene_holds_client(void); /* true during an `await` */

#endif
