#ifndef TESTS_SIM_CHECKS_LOGGED_H
#define TESTS_SIM_CHECKS_LOGGED_H

/*
 * logged - what a redo of a backup's intake log would do, without doing it.
 */

#include "tests/history/snapshot.h"
#include "transport/message.h"

/* Return true if a redo would write this file. */
bool logged_has(unsigned place, const char *path, struct view content);

/*
 * Add the files that a redo would write to a snapshot, as if they were priors. `redone` gets what
 * the redo would write to the manifest's file "redone"; it stays empty if there is nothing to redo.
 */
void logged_add(unsigned place, struct snapshot *, struct bytes *redone);

#endif
