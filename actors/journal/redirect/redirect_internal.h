#ifndef ACTORS_JOURNAL_REDIRECT_REDIRECT_INTERNAL_H
#define ACTORS_JOURNAL_REDIRECT_REDIRECT_INTERNAL_H

/*
 * redirect_internal - the state of all redirects, and their tasks. redirect.h explains the idea and
 * its words, such as holder, release and open.
 *
 * A task is a request to a place or to the router that has not been answered yet. offload.c
 * describes the steps that tasks belong to.
 */

#include "actors/journal/core/decide.h"
#include "actors/journal/redirect/redirect.h"

#include <sys/param.h>

enum {
    BATCH = 32,       /* rows per step */
    TASKS_MAX = 256,  /* in flight */
    RECALLS_MAX = 64, /* in progress; further files wait, unless a client asks */
};

enum { HOLDER_ID_BYTES = 4 }; /* a list of holders is a string of such ids */

enum offload_task_kind {
    CLEARING_PATH, /* the primary removes a file at a released path */
    RECALLING,     /* see recall.c */
    ASKED,         /* the router locks the path, for a release or a recall */
    CHECKING,      /* `config apply` renews the encryption */
    PRUNING,       /* a place removes a file that is held or set aside */
    RELEASING,     /* the primary verifies its file, before the content leaves */
    VERIFYING,     /* for `config apply`; see config_apply_verified() */
};

struct offload_task {
    UT_hash_handle hh; /* by number */
    uint64_t number;   /* from primary_number(); for ASKED, the content id */
    enum offload_task_kind kind;
    uint64_t content_id;
    uint64_t request;  /* the number of the router's RECALL */
    bool is_repair;    /* from the RECALL: the file is damaged */
    uint64_t until_ms; /* ASKED, or a failed CLEARING_PATH: when to repeat the request */
    uint64_t place;    /* 0: the primary; else 1 + the index of the backup */
    char path[];
};

/* A copy of a row of the table `redirected`, which stays valid while the catalog changes. */
struct redirected_copy {
    struct catalog_redirected file; /* points to the fields below */
    char holders[HOLDER_ID_BYTES * BACKUPS_MAX];
    char path[PATH_BYTES_MAX + 1];
};

struct redirects {
    bool are_used;         /* rules redirect files, or once did */
    uint64_t generated_id; /* the last generated content id */
    uint64_t reachable;    /* the released files up to this content id have a configured holder */
    uint64_t searched[BACKUPS_MAX]; /* how far holders_search() got; UINT64_MAX: done */
    struct pending_move *pending_moves;
    struct offload_task *tasks;
    size_t recalls;         /* tasks that bring a file back */
    uint64_t due_ms;        /* time of the next check; UINT64_MAX: no file is open */
    uint64_t backoff_ms;    /* the last delay between checks */
    uint64_t after;         /* the last open file that we have considered */
    uint64_t clear_after;   /* how far stray_files_work() got; UINT64_MAX: done */
    struct map *maps;       /* directories whose map is out of date */
    uint64_t released_seq;  /* the last change that took content from a path */
    struct recall *later;   /* wait for the end of a checkpoint; see recall.c */
    struct locate *locates; /* wait for changes in progress */
};

/* table.c */
void redirected_put(struct journal *, const struct catalog_redirected *);
/* Begin to offload a file that already lies on the primary. */
void redirected_add(struct journal *, const char *path, uint64_t size, uint64_t mtime_ns,
    uint32_t mode);
/*
 * Return the fingerprint of the content. It is unknown if the path's row lacks a hash or describes
 * another version.
 */
struct fingerprint redirected_fingerprint(struct journal *, const struct catalog_redirected *);
/* Read the next file in the order of content ids, or the file with a given id. */
bool redirected_next(struct journal *, enum redirected_scope, uint64_t after,
    struct redirected_copy *);
bool redirected_find(struct journal *, uint64_t content_id, struct redirected_copy *);
/* Send the row to the backups again, because its content id or its holders have changed. */
void redirected_renew_row(struct journal *, const char *path);
/* Send it again only in a cluster, whose standbys must learn of each release and new holder. */
void redirected_replicate(struct journal *, const char *path);

/* holders.c */
struct offload_facts holders_facts(struct journal *, const struct catalog_redirected *);
bool holders_may_ask(const struct journal *, unsigned backup);
bool holders_search(struct journal *);                         /* one batch; true if more remains */
void holders_drop_soon(struct journal *, uint64_t content_id); /* see holders_save() */
void pending_move_end(struct journal *, uint64_t content_id);  /* forgets who has hashed it */
void pending_moves_drop(struct journal *);

/* tasks.c */
struct offload_task *offload_task_new(struct journal *, enum offload_task_kind, uint64_t number,
    const char *path);
struct offload_task *offload_task_find(struct journal *, uint64_t number); /* or NULL */
void offload_task_end(struct journal *, struct offload_task *);
void offload_tasks_expire(struct journal *); /* tasks that have reached until_ms */
/* Start a step on the primary. This fills in its `number` and `ended`. */
struct offload_task *offload_task_start(struct journal *, enum offload_task_kind, struct step);
/* Verify the primary's file. */
void offload_task_verify(struct journal *, enum offload_task_kind, const char *path,
    uint64_t content_id);
bool offload_task_is_under_way(const struct journal *, enum offload_task_kind, uint64_t content_id);
void offload_forget_request(struct journal *, uint64_t content_id);
void offload_free(struct journal *);

/* stray_files.c */
/* Return true while a stray file awaits its removal, or the search after a start is unfinished. */
bool stray_files_may_exist(const struct journal *);
bool stray_files_work(struct journal *); /* one batch; true if more remains */

/* config_apply.c */
void config_apply_verified(struct journal *, const struct offload_task *,
    const struct message_result *);
void config_apply_checked(struct journal *, const struct offload_task *,
    const struct message_result *);
void config_apply_rewritten(struct journal *, const struct offload_task *,
    const struct message_result *);

/* recall.c */
void recall_ended(struct journal *, const struct offload_task *, const struct message_result *);
void recalls_free(struct journal *);

/* renames.c */
void renames_note(struct journal *, const struct op *); /* after a rename */

/* locate.c */
void locates_free(struct journal *);

/* maps.c */
void maps_moved(struct journal *, const char *path, const char *to); /* of a directory */
void maps_free(struct journal *);

#endif
