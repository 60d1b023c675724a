#ifndef TESTS_HISTORY_REPLAY_REPLAY_H
#define TESTS_HISTORY_REPLAY_REPLAY_H

/*
 * replay - runs a history again and compares the state with snapshots.
 *
 *     replay_start ──▶ replay_check_* ──▶ replay_finish     snapshots in order of time
 */

#include "tests/history/path_tree.h"
#include "tests/history/replay/order.h"

struct replay {
    struct path_tree tree;
    struct order order;
    struct violations *violations;
    struct op **unknown; /* of unknown result, sorted by first possible slot */
    size_t *unknown_slots;
    size_t unknown_count, next_unknown;
    struct op **active;
    size_t active_count;
    size_t slot; /* changes replayed */
    char *backups[BACKUPS_MAX];
    size_t backup_count;
    uint64_t first_ns; /* when the first operation began */
    bool has_baseline; /* the initial state is known: unexplained values are errors */
    bool may_be_half;  /* the primary may half apply a failed change; set after replay_start */
};

void replay_start(struct replay *, const struct op_history *, struct violations *);

/* Check the primary while no operation is in progress. The snapshot becomes the known state. */
void replay_check_primary(struct replay *, uint64_t at_ns, const struct snapshot *);

/*
 * Check snapshots of backups, taken at the same time with no operation in progress. Each backup may
 * hold any version, but must never go back. A change that k backups acknowledged must be on k
 * backups. After a power cut, only the acknowledgements are checked.
 */
void replay_check_backups(struct replay *, const struct observation *, size_t count,
    const struct snapshot *);

/*
 * Check a snapshot of a backup with operations in progress. Each entry must match some version of
 * its path. Call after the whole replay.
 */
void replay_check_busy(struct replay *, const char *backup, const struct snapshot *);

/* Check a snapshot's recovery point, which the replay must have passed (recovery_point.h). */
void replay_check_point(struct replay *, const char *backup, const struct snapshot *);

/* Compare an idle backup with the primary. */
void replay_compare(struct replay *, const struct snapshot *primary, const char *backup,
    const struct snapshot *);

void replay_finish(struct replay *);

/* Return the number of operations of unknown result that were never decided by a snapshot. */
size_t replay_undecided(const struct replay *);

#endif
