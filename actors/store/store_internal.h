#ifndef ACTORS_STORE_STORE_INTERNAL_H
#define ACTORS_STORE_STORE_INTERNAL_H
/*
 * store_internal - shared by the files of the store.
 *
 *     store.c         messages and flushes
 *     store_turns.c   orders the changes of a slow primary
 *     store_apply.c   one change: waiting, running, ended
 *     store_jobs.c    the journal's own work: maps, proofs, mends, recalls, new keys
 */
#include "actors/place/prefixes.h"
#include "actors/store/staging.h"
#include "actors/store/store.h"
#include "backends/blocking.h"
#include "base/path_locks.h"

struct apply {
    struct change change; /* first: the backend hands back a pointer to it */
    struct store *store;
    struct path_lock lock; /* locks the paths; only with `turns`, like the next two */
    uint64_t heard;        /* position in the order of arrival */
    struct apply *alive_prev, *alive_next;
    struct apply *prev, *next; /* in `asking`, `waiting`, then `started` */
    char *path, *to, *attributes;
    struct body body;
    bool *has_ended; /* set if the change ends while begin() runs; else NULL */

    /* For a job. */
    bool is_recall; /* long work, which no flush waits for */
    bool compares;  /* as in APPLY, like the next two */
    struct fingerprint wanted;
    uint64_t wanted_seq;
    struct fiber *fiber;
    struct upload *upload;  /* in progress; or NULL */
    struct envelope *chunk; /* the answer to the last FETCH */
    bool is_answered;
};

struct seqs {
    uint64_t *at;
    size_t count, room;
};

struct store {
    struct host *host;
    const struct backend_kind *kind;
    struct backend *backend;
    struct fibers fibers, recalls;
    struct stagings *stagings;
    struct prefixes prefixes;

    struct path_locks *turns;   /* path locks of a slow primary; else NULL */
    struct apply *alive;        /* with `turns`: unfinished changes, in order of arrival */
    struct apply *asking;       /* changes that wait for their turn */
    struct flush_turn *flushes; /* flushes that wait for changes in `alive` */
    uint64_t heard;

    struct apply *waiting, *started;
    bool is_advancing;
    struct seqs tickets, tickets_flushing;
    bool is_flushing;
    struct flush flush;
};

void seqs_add(struct seqs *, uint64_t seq);

/* store_turns.c: only for a store with `turns`, except turns_open */
void turns_open(struct store *);
void turn_ask(struct apply *); /* the change moves to `waiting` when its turn comes */
void turn_ask_flush(struct store *, uint64_t ticket);
void turn_end(struct apply *);
void turns_close(struct store *); /* drops the changes that wait for a turn */

/* store_apply.c */
struct apply *apply_new(struct store *, const struct message_apply *, struct body *take);
void apply_free(struct apply *);
void applies_advance(struct store *); /* begin the waiting changes */

/* store_jobs.c */
fiber_job store_job;         /* its argument is the apply */
fiber_job store_list_asides; /* the catalog may have lost its list */
void on_chunk(void *, struct envelope *);

#endif
