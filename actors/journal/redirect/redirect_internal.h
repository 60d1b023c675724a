#ifndef ACTORS_JOURNAL_REDIRECT_REDIRECT_INTERNAL_H
#define ACTORS_JOURNAL_REDIRECT_REDIRECT_INTERNAL_H

/*
 * redirect_internal - the state of all redirects, and their tasks.
 *
 * A task is an unanswered request to a place or to the router. offload.c describes the steps.
 */

#include "actors/journal/redirect/redirect.h"

enum {
    BATCH = 32,       /* rows per step */
    TASKS_MAX = 256,  /* in flight */
    RECALLS_MAX = 64, /* in progress; further files wait, unless a client asks */
};

enum offload_task_kind {
    KEEPING,       /* a target becomes a holder */
    CLEANING,      /* a backup removes one piece of garbage */
    SWEEPING,      /* a backup removes all content that a list does not name */
    CLEARING_PATH, /* the primary removes a file at a released path */
    RECALLING,     /* see recall.c */
    ASKED,         /* the router locks the path, for a release or a recall */
    CHECKING,      /* a migration checks or renews the encryption */
    PRUNING,       /* a place removes a file that is held or set aside */
    RELEASING,     /* the primary verifies its file, before the content leaves */
    SETTING_ASIDE, /* a holder verifies its content, before a repair replaces the content */
    VERIFYING,     /* for a migration; see migrate_verified() */
};

struct offload_task {
    UT_hash_handle hh; /* by number */
    uint64_t number;   /* the attempt; for ASKED, `content_id` */
    enum offload_task_kind kind;
    unsigned backup;
    uint64_t content_id;
    uint64_t request;  /* the router's RECALL */
    bool rewrites;     /* from the RECALL: replace the content that backups keep */
    bool is_repair;    /* from the RECALL: the file is damaged */
    uint64_t until_ms; /* ASKED, or a failed CLEARING_PATH: when to repeat the request */
    uint64_t place;    /* 0: the primary; else 1 + the index of the backup */
    char path[];
};

struct redirects {
    bool are_used;         /* policies redirect files, now or in the past */
    uint64_t swept;        /* backups that got the list of content that is still needed */
    uint64_t unswept;      /* backups that need the list again after the next checkpoint */
    uint64_t generated_id; /* the last generated content id */
    uint64_t reachable;    /* the released files up to this content id have a configured holder */
    uint64_t uncertain_id; /* an open file up to this change may have an unknown holder */
    struct offload_task *tasks;
    size_t recalls;                         /* tasks that bring a file back */
    uint64_t backoff_until_ms[BACKUPS_MAX]; /* backoff after a failed task */
    uint64_t due_ms;               /* time of the next check; UINT64_MAX: no file is open */
    uint64_t backoff_ms;           /* the last delay between checks */
    uint64_t after, garbage_after; /* where to continue */
    uint64_t clear_after;          /* where to continue; UINT64_MAX: all paths are cleared */
    struct map *maps;              /* directories whose map is out of date */
    uint64_t released_seq;         /* the last change that took content from a path */
    struct recall *later;          /* wait for the end of a checkpoint; see recall.c */
    struct locate *locates;        /* wait for changes in progress */
};

/* table.c */
uint64_t content_id_now(void); /* above every id generated so far */
void redirected_put(struct journal *, const struct catalog_redirected *);
/* Start to offload a file from the primary, without a change of the file. */
void redirected_add(struct journal *, const char *path, uint64_t size, uint64_t mtime_ns,
    uint32_t mode);
/* Return the content's recorded version; unknown if the row has no hash, or another version. */
struct fingerprint redirected_fingerprint(struct journal *, const struct catalog_redirected *);
/* A callback for catalog_redirected_files: store the content id in the uint64_t at `context`. */
void redirected_note_id(void *context, const struct catalog_redirected *);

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
/* Verify the primary's file, or the content on a holder. */
void offload_task_verify(struct journal *, enum offload_task_kind, uint64_t place, const char *path,
    uint64_t content_id);
bool offload_task_may_start(const struct journal *, unsigned backup);
bool offload_task_is_under_way(const struct journal *, enum offload_task_kind, unsigned backup,
    uint64_t content_id);
void offload_forget_request(struct journal *, uint64_t content_id);
void offload_free(struct journal *);

/* garbage.c */
void garbage_clean(struct journal *, unsigned backup, uint64_t content_id);
void garbage_cleaned(struct journal *, const struct offload_task *, const struct message_result *);
/*
 * Return true if the primary has a file at a released path, or if the check after the start is not
 * complete.
 */
bool garbage_is_on_primary(const struct journal *);
/* Process one batch of the garbage in the catalog. True if more remains. */
bool garbage_work(struct journal *);
/* Have each backup remove all content that no file needs; once after a start. */
void garbage_sweep(struct journal *);

/* migrate.c */
void migrate_verified(struct journal *, const struct offload_task *, const struct message_result *);
void migrate_checked(struct journal *, const struct offload_task *, const struct message_result *);

/* recall.c */
void recall_ended(struct journal *, const struct offload_task *, const struct message_result *);
void recalls_free(struct journal *);

/* crossing.c */
void crossing_note(struct journal *, const struct op *); /* after a rename */

/* locate.c */
void locates_free(struct journal *);

/* maps.c */
/* Like map_changes(), but without a record in the log: write the map only after the next commit. */
void map_loses(struct journal *, const char *path);
void maps_moved(struct journal *, const char *path, const char *to); /* of a directory */
void maps_free(struct journal *);

#endif
