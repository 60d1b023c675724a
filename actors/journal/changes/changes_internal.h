#ifndef ACTORS_JOURNAL_CHANGES_CHANGES_INTERNAL_H
#define ACTORS_JOURNAL_CHANGES_CHANGES_INTERNAL_H

/*
 * changes_internal - the changes at each step of their way. An op is in one list at most.
 */

#include "actors/journal/changes/changes.h"

struct changes {
    struct op *examined;       /* the primary's files are being checked */
    struct op *deferred;       /* wait for a directory rename, a checkpoint or a standby */
    struct op *renaming;       /* a directory rename; waits until all earlier changes are durable */
    bool rename_needs_flush;   /* start that flush after the group is applied */
    struct op *group;          /* the PROMISE is appended, not yet durable; also in journal.ops */
    struct op *aborted;        /* the ABORT is appended, not yet durable */
    struct stage_left *stages; /* in seq order */

    uint64_t full_until_ms; /* the next attempt after no space for a segment; 0: not full */
    bool lacks_space;       /* for new content, when the group began */
    uint64_t disk_failed_ms;
    struct durations sync_times;
};

/* examine.c */
bool op_needs_examination(const struct journal *, const struct op *);
enum outcome op_examine(struct journal *, struct step *); /* a `run` */

/* pipeline.c */
void change_apply(struct journal *, struct op *); /* after its record is durable */
/* Tell the client of the change about a failure. */
void change_answer(struct journal *, const struct op *, enum outcome, const struct report *);

#endif
