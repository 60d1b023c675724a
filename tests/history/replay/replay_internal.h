#ifndef TESTS_HISTORY_REPLAY_REPLAY_INTERNAL_H
#define TESTS_HISTORY_REPLAY_REPLAY_INTERNAL_H

/*
 * The parts of replay:
 *
 *     replay.c            runs changes, and compares the primary
 *     replay_backups.c    finds the version of a path that a backup shows
 *     replay_point.c      checks the recovery point of a backup
 *     loss.c              runs a loss of the primary, with its recovery
 */

#include "tests/history/replay/replay.h"

void replay_run_until(struct replay *, uint64_t ns);

/* Return true if the version's operation did not happen. */
bool version_is_denied(const struct version *);

/*
 * Return the first version from `begin` to `end`, in either direction, that matches `found` and is
 * not denied; or -1.
 */
int64_t version_find(const struct node *, const struct snapshot_entry *, int64_t begin,
    int64_t end);

/* For acknowledgements; replay_backups.c explains them. */
uint32_t node_acked_version(const struct node *, size_t acks);
bool node_may_have_moved(const struct node *, uint32_t version);
bool node_is_for_moved(const struct path_tree *, const struct node *, const struct op *by);
const char *path_tree_path_of(const struct path_tree *, const struct value *file);

/* Describe an entry: "a file", "a directory" or "nothing". */
const char *found_kind(const struct snapshot_entry *);

#endif
