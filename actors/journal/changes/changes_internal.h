#ifndef ACTORS_JOURNAL_CHANGES_CHANGES_INTERNAL_H
#define ACTORS_JOURNAL_CHANGES_CHANGES_INTERNAL_H

/*
 * changes_internal - the changes in progress, listed by the step that they have reached; changes.h
 * shows these steps. An op is in one list at most. PROMISE and ABORT are the records of the log
 * (core/op.h).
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
    struct staging *stagings;  /* by request, in the order of arrival */
    struct fibers stage_jobs;
    struct assembly *ahead; /* see assemblies.h */
    struct fibers assembly_jobs;
    uint64_t uploads_removed_seq; /* a replay may repeat this removal, which deletes all slots */

    uint64_t full_until_ms;  /* the next attempt after no space for a segment; 0: not full */
    bool lacks_space;        /* for new content, when the group began */
    uint64_t space_check_ms; /* of the deferred changes and recalls that wait for space; or 0 */
    struct waiting_recall *recalls;
    uint64_t disk_failed_ms;
    struct durations sync_times;
};

/* changes.c */
uint64_t changes_stage_bytes(const struct journal *); /* that the next checkpoints may free */

/* space.c */
/* A wait for space on the primary's disk (space.c). Start with space_wait_begin(). */
struct space_wait {
    uint64_t since_ms, seq; /* when space last seemed to be coming, and the last change then */
};

enum space_outlook {
    SPACE_IS_FREE,
    SPACE_COMES,    /* content is leaving the disk. Later requests must not take that space */
    SPACE_MAY_COME, /* after the end of other stages */
    SPACE_IS_GONE,
};

struct space_request {
    uint64_t bytes;       /* with the bytes that other stages have yet to write */
    uint64_t other_bytes; /* of the other unfinished stages, at their end */
    bool has_writers;     /* at least one unfinished stage has got space */
};

bool space_is_short(const struct journal *, uint64_t bytes); /* for new content of this size */
/* Refuse a stage that the primary could never hold, with CAUSE_TOO_LARGE. The base may be "". */
enum outcome space_check_size(struct journal *, struct blocking, const struct message_stage *,
    const char *base_path, struct report *);
struct space_wait space_wait_begin(const struct journal *);
/* Writes the report with SPACE_IS_GONE. */
enum space_outlook space_check(struct journal *, struct space_request, struct space_wait *,
    struct report *);
bool space_defers(struct journal *, const struct op *); /* the change must wait for space */
void space_close(struct journal *);

/* examine.c */
bool op_needs_examination(const struct journal *, const struct op *);
enum outcome op_examine(struct journal *, struct step *); /* a `run` */

/* pipeline.c */
void change_apply(struct journal *, struct op *); /* after its record is durable */
/* Tell the client of the change about a failure. */
void change_answer(struct journal *, const struct op *, enum outcome, const struct report *);

#endif
