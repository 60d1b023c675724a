#ifndef ACTORS_JOURNAL_REDIRECT_OFFLOAD_INTERNAL_H
#define ACTORS_JOURNAL_REDIRECT_OFFLOAD_INTERNAL_H

/*
 * Tasks: the journal's unanswered requests to places for redirected files. offload.c describes the
 * steps.
 *
 *     tasks.c    the table of tasks
 *     offload.c  content that leaves the primary, or comes back
 *     garbage.c  content that is no longer needed
 *     migrate.c  migration of files to match the policies
 */

#include "actors/journal/journal_internal.h"

enum {
    BATCH = 32,       /* rows per step */
    TASKS_MAX = 256,  /* in flight */
    RECALLS_MAX = 64, /* in progress; further files wait, unless a client asks */
};

enum offload_task_kind {
    KEEPING,
    CLEANING,
    SWEEPING,
    TIDYING,
    RECALLING,
    ASKED,
    CHECKING,
    PRUNING,       /* a file that is held or set aside */
    RELEASING,     /* the proof of the primary's file, before its content leaves */
    SETTING_ASIDE, /* the proof of kept content, before a mend replaces the content */
    PROVING,       /* the proofs of a migration: see migrate_proved() */
};

struct offload_task {
    UT_hash_handle hh; /* by number */
    uint64_t number;   /* the attempt; for ASKED, `content_id` */
    enum offload_task_kind kind;
    unsigned backup;
    uint64_t content_id;
    uint64_t request;  /* the router's RECALL */
    bool rewrites;     /* from the RECALL: replace the content that backups keep */
    bool is_mend;      /* from the RECALL: the file is damaged */
    uint64_t until_ms; /* ASKED, or a failed TIDYING: when to repeat the request */
    uint64_t store;    /* 0: the primary; else 1 + the index of the backup */
    char path[];
};

/* tasks.c */
struct offload_task *offload_task_new(struct journal *, enum offload_task_kind, uint64_t number,
    const char *path);
struct offload_task *offload_task_find(struct journal *, uint64_t number); /* or NULL */
void offload_task_end(struct journal *, struct offload_task *);
void offload_tasks_expire(struct journal *); /* tasks that have reached until_ms */
/* Start a step on the primary. The step needs no `number` and no `ended`. */
struct offload_task *offload_task_start(struct journal *, enum offload_task_kind, struct step);
/* Send a TASK to a backup whose place is open. */
void offload_task_order(struct journal *, enum offload_task_kind, unsigned backup, enum task_kind,
    const struct catalog_row *, uint64_t content_id);
void offload_task_post(struct journal *, enum offload_task_kind, unsigned backup,
    struct message_task, struct catalog_row, struct body *take_body);
/* Ask for a proof: of the primary's file, or of the content that a backup keeps. */
void offload_task_prove(struct journal *, enum offload_task_kind, uint64_t store, const char *path,
    uint64_t content_id);
bool offload_task_may_start(const struct journal *,
    unsigned backup); /* another task may start now */
bool offload_task_is_under_way(const struct journal *, enum offload_task_kind, unsigned backup,
    uint64_t content_id);

/* garbage.c */
void garbage_clean(struct journal *, unsigned backup, uint64_t content_id);
void garbage_cleaned(struct journal *, const struct offload_task *, const struct message_result *);
/* True if the primary has a file at a released path, or if the check after the start is not complete. */
bool garbage_lies(const struct journal *);
/* Process one batch of the garbage in the catalog. True if more remains. */
bool garbage_work(struct journal *);
/* Once after a start, each backup removes all content that it need not keep. */
void garbage_sweep(struct journal *);

/* migrate.c */
/* Start to offload a file from the primary, without a change of the file. */
void migrate_redirect(struct journal *, const char *path, uint64_t size, uint64_t mtime_ns,
    uint32_t mode);
void migrate_proved(struct journal *, const struct offload_task *, const struct message_result *);
void migrate_checked(struct journal *, const struct offload_task *, const struct message_result *);

/* The recorded version of the content. Unknown if the row has no hash, or is of another version. */
struct fingerprint redirected_wanted(struct journal *, const struct catalog_redirected *);

/* A callback for catalog_redirected_files: store the content id in the uint64_t at `context`. */
void redirected_note_id(void *context, const struct catalog_redirected *);

#endif
