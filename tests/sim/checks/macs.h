#ifndef TESTS_SIM_CHECKS_MACS_H
#define TESTS_SIM_CHECKS_MACS_H

/*
 * macs - an honest backup never looks forged.
 *
 * After each run of an encrypted world, also after a crash, each row of a recovery point must have
 * a right MAC, and the point's MAC must fit its files. At rest, no point may lack its MAC. A
 * removed backup does not count, because its key may be gone.
 */

#include <stdbool.h>

void macs_check(bool is_at_rest); /* only between two runs */

#endif
