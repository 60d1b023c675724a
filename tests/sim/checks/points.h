#ifndef TESTS_SIM_CHECKS_POINTS_H
#define TESTS_SIM_CHECKS_POINTS_H

/*
 * points - a backup that has had a recovery point must always have one (I14), because the primary
 * may die at any moment. The exceptions are those of I14: a full place, a bucket that refuses a
 * COPY, and a past that a recovery, an import or a half-done change has rewritten.
 *
 * This file checks that a point exists. The checker of histories then checks that the point is true,
 * and that the backup has its content (tests/history/replay/replay_point.c).
 */

#include "tests/history/snapshot.h"
#include "transport/message.h"

/* Check a head that the backup is about to write. */
void points_check_head(unsigned backup, const struct message_segment *);
/* Check what a reader finds in the place, after inspect_recovery_point(). */
void points_check_snapshot(unsigned backup, const struct snapshot *);

#endif
