#ifndef ACTORS_JOURNAL_PRIMARY_PRIMARY_H
#define ACTORS_JOURNAL_PRIMARY_PRIMARY_H

/*
 * primary - runs the journal's work on the primary's files, without blocking the actor. Each piece
 * of work is a *step*, such as a client's change, a flush or a repair:
 *
 *     primary_start ──▶ locks its paths ──▶ run, as a job ──▶ ended ──▶ unlocks
 *
 * Any number of steps run at once, but steps with overlapping paths run in order. A step without a
 * path, such as a flush, runs after all earlier steps that are not long. No step waits for a flush.
 * Steps begin and end only in primary_work(), so any code may start a step.
 *
 * A disk applies a client's change at once, without a lock and without a fiber. The exception is a
 * change that `may_pause`, which runs as it would in a bucket, provided that its lock is free. So
 * no client ever waits for a repair or a recall.
 */

#include "actors/journal/core/context.h"
#include "backends/backend.h"
#include "base/path_locks.h"

#define OWN_NUMBER (UINT64_C(1) << 63) /* see primary_number() */

struct step {
    struct path_lock lock; /* first: a grant hands back a pointer to it */
    enum outcome (*run)(struct journal *, struct step *); /* or NULL; writes `report` */
    void (*ended)(struct journal *, struct step *);       /* or NULL; not called at a stop */
    const char *path, *to;                                /* or NULL; primary_start() copies both */
    bool is_long;
    bool may_pause;  /* only if no later change overlaps this one before it has ended */
    struct op *op;   /* a client's change; or NULL */
    uint64_t number; /* of the task, or the epoch of `config apply` */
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

/* The last failed write to the primary, until a test write succeeds. */
struct write_failure {
    struct report report; /* an empty text: no failure */
    char path[PATH_BYTES_MAX + 1];
    bool is_probing;
};

/* primary.c */
enum outcome primary_open(struct journal *, struct report *);
void primary_close(struct journal *);
struct blocking primary_place(const struct journal *, struct fiber *);
struct prefixes *primary_prefixes(const struct journal *);
struct space primary_space(const struct journal *); /* unknown unless the primary is a disk */
bool primary_shares(const struct journal *);        /* a PUT may share blocks with other files */
void primary_begin_epoch(struct journal *);         /* at a start, before primary_number() */
uint64_t primary_number(struct journal *);          /* differs from every seq and content id */
/* As hash_pool_add(), in the pool of the journal. */
bool primary_hash(struct journal *, struct fiber *, struct content_hash *, struct view);
void primary_start(struct journal *, struct step);
void primary_work(struct journal *);
bool primary_has_steps(const struct journal *); /* long steps do not count */
bool primary_resume(struct journal *); /* one slice of the jobs; true: call again at once */
/* Make all earlier changes durable. */
void primary_flush(struct journal *, void (*ended)(struct journal *, struct step *));
/* In a job: give a staged file the mode and the time of the PUT, and its path as a durable name. */
enum outcome primary_link_staged(struct journal *, struct blocking, const char *staged,
    const struct change *put, struct report *);
/* Remove a file or a tree of knarr itself. The log has no record of that. */
void primary_remove(struct journal *, const char *path);

/* primary.c, for `run`. A failed flush makes a checkpoint due, which then ends the server. */
enum outcome step_flush(struct journal *, struct step *);
enum outcome step_remove(struct journal *, struct step *);
enum outcome step_change(struct step *, struct change change, const void *content);
enum outcome step_lookup(struct step *, const char *path); /* sets `entry` */
/* Refuse if a parent of the absent path is a file. A change would remove that file. */
enum outcome step_check_parents(struct step *, const char *absent);

/* repair.c, for `run` with a path */
/*
 * DAMAGED: the bytes are wrong, and are set aside. CONFLICT: another program has edited the file.
 */
enum outcome step_verify(struct journal *, struct step *);
enum outcome step_set_aside(struct journal *, struct step *); /* `text` gets the second name */
/* Before a released path is used. */
enum outcome step_set_unknown_aside(struct journal *, struct step *);
enum outcome step_recall(struct journal *, struct step *); /* of released content */
/* Repair the file from a backup. ALREADY_EXISTS: the file is not damaged. */
enum outcome step_repair(struct journal *, struct step *);
enum outcome step_rewrite(struct journal *, struct step *); /* with the current encryption */
void on_aside_request(void *, struct envelope *);
void on_fetched(void *, struct envelope *);

/* probe.c */
void primary_note_failure(struct journal *, const char *path, const struct report *);
const struct write_failure *primary_failure(const struct journal *);
void primary_probe(struct journal *);               /* starts a test write, if a write has failed */
uint64_t primary_watch_lifecycle(struct journal *); /* returns the next due time */
const struct lifecycle *primary_lifecycle(const struct journal *);

/* rollback.c */
void rollback_note_primary(struct journal *); /* before the flush of a checkpoint */
enum outcome rollback_commit(struct journal *, struct report *); /* after that flush */

#endif
