#ifndef ACTORS_STORE_INTERNAL_H
#define ACTORS_STORE_INTERNAL_H

/*
 * store_internal - what the files of the store share.
 *
 *     store.c         what it hears and tells; flushes
 *     store_turns.c   the primary's changes in turn, where they take their time
 *     store_apply.c   one change: waiting, running, ended
 *     store_fetch.c   its content, by state, from the primary
 *     store_compare.c whether a copy is equal, so that it needs none
 *     store_intake.c  what is logged first, because somebody waits for it
 *     store_keep.c    content that is kept here instead of on the primary
 *     store_sweep.c   and what of it nobody wants any more
 *     store_handle.c  the backend's handle: opened, given up, opened again
 *     store_place.c   whose files are at its place
 */

#include "actors/absence.h"
#include "actors/held.h"
#include "actors/intake.h"
#include "actors/prune.h"
#include "actors/staging.h"
#include "actors/store.h"
#include "base/claims.h"

#include <uthash.h>

struct apply {
    struct change change; /* first: the backend hands back a pointer to it */
    struct store *store;
    struct claim claim; /* on its paths, where changes have turns, as have the next two */
    uint64_t heard;     /* so many came up to it */
    struct apply *alive_prev, *alive_next;
    struct apply *prev, *next; /* among the asking, the waiting, then the started */
    UT_hash_handle hh;         /* among the fetching, by change.seq */
    char *path, *to;
    struct body body; /* inlined content */
    bool is_inlined, is_barrier, is_begun;
    bool is_sated; /* it fetches the next bytes when those before are consumed */
    bool is_awaited, is_logged;
    bool removes, compares; /* as in APPLY */
    bool is_recall;      /* to the primary: nothing was promised by it, so no flush waits for it */
    bool is_fetching;    /* the reader has its question; else, before it is begun, the backend */
    bool *has_ended;     /* set by its end while begin() runs; else NULL */
    struct prune *prune; /* APPLY_PRUNE, else NULL */
    struct absence *absence; /* the primary has nothing there */
    struct lookup lookup;    /* APPLY_KEEP, APPLY_NOTE */
    struct change link;      /* of what is kept here already */
    char kept[KEPT_PATH_BYTES];
    bool has_none_kept;
    struct held *held;
    uint64_t fetched; /* bytes heard */
    uint64_t version; /* of the file being fetched */
    unsigned tries;
    uint64_t reserved; /* bytes in memory, at most, while it runs */
};

struct seqs {
    uint64_t *at;
    size_t count, room;
};

struct store {
    struct host *host;
    uint64_t number;
    char name[STORE_NAME_BYTES];
    const struct backend_kind *kind;
    struct backend *backend;     /* NULL: it could not be opened yet, see `down` */
    struct stagings *stagings;   /* the primary's, else NULL */
    struct loan *loan;           /* likewise */
    struct backend_args opened;  /* with strings of our own */
    struct known_places *places; /* our own copy; NULL: any place is right */
    const struct backend_kind *primary_kind;
    struct backend_args primary; /* to look there */
    struct marker *marker;       /* of our place, as it was written last; NULL: not judged yet */
    struct marking *marking;     /* it is being written again, or NULL */
    uint64_t marking_next_ms;    /* not before */
    uint64_t highest;            /* change that was applied there */

    struct report down; /* why there is no handle, or why it is not believed */
    uint64_t open_next_ms;
    uint64_t watch_ms; /* when to look at the path of a backup's place again; 0: now */
    bool is_ahead;     /* the primary was set back: only clients that name the backup read there */
    bool is_lost;      /* a flush failed: what was done through this handle is not sure */

    struct intake *intake;   /* a backup's that has one, while it is open; else NULL */
    size_t unlogged_running; /* of the running */
    bool has_unlogged;       /* some that were not logged have ended, and are not flushed */

    struct claims *turns;       /* the primary's, if it takes its time; else NULL */
    struct apply *alive;        /* all that have not ended, as they came, where there are turns */
    struct apply *asking;       /* for their turn */
    struct flush_turn *flushes; /* that wait for some of those */
    uint64_t heard;
    struct apply *waiting; /* heard, not begun: behind a barrier, or to be logged first */
    struct apply *started;
    struct apply *fetching; /* of those */
    uint64_t reserved;      /* by all of those */
    size_t running;
    size_t unsettled; /* heard, and not ended: a flush waits for them */
    bool barrier_runs;
    bool is_advancing;

    uint64_t flush_delay_ms, flush_items;
    const struct conf *conf;
    bool has_replica;

    struct seqs applied;    /* not yet durable */
    struct seqs flushing;   /* the flush under way is for these */
    uint64_t flush_due_ms;  /* if nothing comes until then */
    uint64_t flush_late_ms; /* whatever comes */
    struct seqs tickets, tickets_flushing;
    bool is_flushing;
    struct flush flush;
};

/* A backup that was told to stop drops what it has not begun: it is still owed. */
bool store_is_dropping(const struct store *);
void tell_applied(struct store *, uint64_t attempt, enum outcome, const struct report *);
void seqs_add(struct seqs *, uint64_t seq);
void store_flush(struct store *); /* all that was applied; none is under way */

/* store_turns.c: only where changes have turns, but for the first */
void turns_open(struct store *);
void turn_ask(struct apply *); /* it is among the waiting when it has its turn */
void turn_ask_flush(struct store *, uint64_t ticket);
void turn_end(struct apply *);
void turns_close(struct store *); /* those that ask get none any more */

/* store_apply.c */
struct apply *apply_new(struct store *, const struct message_apply *, struct body *take);
void apply_free(struct apply *);
/* Let the backend begin it; false if it has ended, and is gone. */
bool apply_begin(struct apply *);
void apply_cancel(struct apply *); /* what was begun, if anything; it may begin again */
/* Hand bytes to the backend and keep them until it has consumed them. */
void apply_give(struct apply *, struct body *take);
void apply_end(struct apply *, enum outcome, const struct report *);
/* Begin those that wait for nothing any more. */
void applies_advance(struct store *);

/* store_fetch.c */
void fetch_start(struct apply *); /* a PUT without its content, or a prune */
void fetch_stop(struct apply *);
void fetch_anew(struct apply *); /* from the first byte */
/* Likewise, if all of it came and the backend found that its hash is not the one that was told. */
bool fetch_unnamed(struct apply *);
void fetch_more(struct apply *);                                 /* all that came is consumed */
bool fetch_has_room(const struct store *, const struct apply *); /* for this one, too */
void fetch_heard(struct store *, struct envelope *);             /* a CHUNK */

/* A policy keeps the file from this backup. */
bool apply_is_excluded(const struct apply *, const char *path, uint64_t size);

/* store_compare.c */
void compare_heard(struct apply *, const struct message_chunk *, const struct report *);

/* store_keep.c */
void keep_start(struct apply *); /* an APPLY_KEEP */
void note_start(struct apply *); /* an APPLY_NOTE */
/* The path is made of what is kept here, if it is; else its content is fetched. */
void keep_link(struct apply *, const struct message_chunk *);

/* store_sweep.c */
void sweep_start(struct apply *); /* an APPLY_SWEEP */

/* store_intake.c */
bool intake_admits(const struct store *, const struct apply *); /* it may begin */
void intake_work(struct store *); /* nothing more is heard: log, or flush, what waits for that */
void intake_stop(struct store *); /* before the handle is closed */

/* store_place.c */
/* Before the handle is opened: not DONE if the place is not this backup's. */
enum outcome place_check(struct store *, struct report *);
/* Does the path still lead to the directory that is open?  Else `down` says so. */
bool place_is_there(struct store *);
/* Now and then, and at the end: the marker says which change is the highest there. */
void place_note_highest(struct store *, bool is_last);
void place_forget_marking(struct store *); /* the handle is closed */

/* store_handle.c */
enum outcome handle_open(struct store *, struct report *);
bool handle_is_open(struct store *);      /* tries to open it, now and then */
void handle_tell_reached(struct store *); /* to the journal: can it be opened, and why not? */
void handle_give_up(struct store *);      /* answers all and opens it anew */

#endif
