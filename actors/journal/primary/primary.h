#ifndef ACTORS_JOURNAL_PRIMARY_PRIMARY_H
#define ACTORS_JOURNAL_PRIMARY_PRIMARY_H

/*
 * primary - the journal's work on the primary's files.
 *
 *     primary_start ──▶ locks its paths ──▶ run, as a job ──▶ ended ──▶ unlocks
 *
 * Any number of steps run at once, but steps with overlapping paths run in order. A step without a
 * path, such as a flush, runs after all earlier steps that are not long. No step waits for a flush.
 * Steps begin and end only in primary_work(), so any code may start a step.
 *
 * A disk applies a client's change at once, without a lock and without a fiber.
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"
#include "backends/place/prefixes.h"
#include "base/path_locks.h"

struct journal;
struct op;

struct step {
    struct path_lock lock; /* first: a grant hands back a pointer to it */
    enum outcome (*run)(struct journal *, struct step *); /* or NULL; writes `report` */
    void (*ended)(struct journal *, struct step *);       /* or NULL; not called at a stop */
    const char *path, *to;                                /* or NULL; primary_start() copies both */
    bool is_long;
    struct op *op;   /* a client's change; or NULL */
    uint64_t number; /* of the task, or the epoch of a migration */
    uint64_t content_id;
    char *text; /* the step frees the text */

    struct blocking place; /* during `run` */
    struct entry entry;
    bool is_outdated; /* as in encrypted_examine() */
    enum outcome outcome;
    struct report report;

    struct journal *journal;
    enum { STEP_WAITS, STEP_BEGINS, STEP_HAS_RUN } state;
    struct step *prev, *next; /* in `steps` or `long_steps` */
    struct step *due_prev, *due_next;
};

struct primary {
    const struct backend_kind *kind;
    struct backend_args args;
    struct backend *backend;
    struct path_locks *locks;
    struct fibers jobs, long_jobs, stage_jobs;
    struct step *steps, *long_steps; /* oldest first */
    struct step *due;                /* to begin, or to end */
    uint64_t next_number;
    struct staging *stagings;
    struct fetch *fetches;
    struct prefixes prefixes;
};

/* primary.c */
enum outcome primary_open(struct journal *, struct report *);
void primary_close(struct journal *);
uint64_t primary_number(struct journal *); /* differs from every seq and content id */
void primary_start(struct journal *, struct step);
void primary_work(struct journal *);
bool primary_resume(struct journal *); /* one slice of the long jobs; true: call again at once */
bool primary_is_atomic(const struct journal *); /* a disk, not a bucket */
/* Make all earlier changes durable. */
void primary_flush(struct journal *, void (*ended)(struct journal *, struct step *));
/* Remove a file or a tree of knarr itself. The journal has no record of that. */
void primary_remove(struct journal *, const char *path);
/* For `run`. A failed flush makes a checkpoint due, which then ends the server. */
enum outcome step_flush(struct journal *, struct step *);
enum outcome step_remove(struct journal *, struct step *);
enum outcome step_change(struct step *, struct change, const void *content);
enum outcome step_look(struct step *, const char *path); /* sets `entry` */
/* A change would remove another program's file in the place of a parent. */
enum outcome step_check_parents(struct step *, const char *path);

/* apply.c: both for `run`, with an op */
enum outcome op_examine(struct journal *, struct step *); /* before the op gets a record */
bool op_needs_examination(const struct journal *, const struct op *);
enum outcome op_apply(struct journal *, struct step *);

/* staging.c */
void on_stage(void *, struct envelope *);
void on_stage_data(void *, struct envelope *);
void on_unstage(void *, struct envelope *);

/* mend.c: for `run`, with a path */
/* DAMAGED: the bytes are wrong, and are set aside. CONFLICT: another program has edited the file. */
enum outcome step_prove(struct journal *, struct step *);
/* Before a released path is written or cleared: set another program's file there aside. */
enum outcome step_keep_unknown(struct journal *, struct step *);
enum outcome step_recall(struct journal *, struct step *); /* of released content */
/* From a backup. ALREADY_EXISTS: the file is not damaged. */
enum outcome step_repair(struct journal *, struct step *);
enum outcome step_rewrite(struct journal *, struct step *);     /* with the current encryption */
enum outcome step_list_asides(struct journal *, struct step *); /* the catalog may have lost them */
void on_fetched(void *, struct envelope *);

#endif
