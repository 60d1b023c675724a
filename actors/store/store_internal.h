#ifndef ACTORS_STORE_STORE_INTERNAL_H
#define ACTORS_STORE_STORE_INTERNAL_H

/*
 * store_internal - shared by the files of the store.
 *
 *     store.c         messages and flushes
 *     store_turns.c   orders the changes of a slow primary
 *     store_apply.c   one change: waiting, running, ended
 *     store_fetch.c   fetches the current content from the primary
 *     append/grow.c   fetches only the new bytes of a file that grows
 *     store_pace.c    limits the rate of fetches
 *     store_compare.c checks whether a copy is already equal
 *     store_aside.c   keeps bytes that no client has replaced; mends the primary
 *     store_intake.c  logs a change first if a client waits for the change
 *     store_keep.c    content that this backup keeps instead of the primary
 *     store_handle.c  the backend's handle: opened, given up, opened again
 *     store_place.c   checks that the place belongs to this backup
 */

#include "actors/place/proof.h"
#include "actors/runtime/held.h"
#include "actors/store/append/growth.h"
#include "actors/store/intake.h"
#include "actors/store/prune.h"
#include "actors/store/staging.h"
#include "actors/store/store.h"
#include "base/path_locks.h"
#include "base/rate.h"

#include <uthash.h>

struct apply {
    struct change change; /* first: the backend hands back a pointer to it */
    struct store *store;
    struct path_lock lock; /* locks the paths; only with `turns`, like the next two */
    uint64_t heard;        /* position in the order of arrival */
    struct apply *alive_prev, *alive_next;
    struct apply *prev, *next; /* in `asking`, `waiting`, then `started` */
    UT_hash_handle hh;         /* in `fetching`, by change.seq */
    char *path, *to;
    struct body body;          /* inlined content */
    char *attributes;          /* owns the bytes of change.attributes; or NULL */
    uint64_t was_ns;           /* as in APPLY */
    struct fingerprint wanted; /* as in APPLY, like the next field */
    uint64_t wanted_seq;
    struct content_hash *fetched_hash; /* while the wanted version is fetched; else NULL */
    struct decryptor *decryptor;       /* for that hash, if the bytes arrive encrypted */
    bool shows_damage;                 /* as in FETCH */
    bool is_mend;                      /* fetch the wanted version from a backup */
    bool is_inlined, is_barrier, is_begun;
    bool is_sated;   /* fetch more only after the earlier bytes are consumed */
    bool is_delayed; /* the next FETCH waits for pace_work() */
    bool is_awaited, is_logged;
    bool removes, compares, sets_aside; /* as in APPLY */
    bool is_recall;      /* the journal's own work on the primary, which no flush waits for */
    bool is_fetching;    /* waits for the reader; else, if not begun, for the backend */
    bool *has_ended;     /* set if the change ends while begin() runs; else NULL */
    struct fiber *fiber; /* of the running job, or NULL */
    enum outcome (*job)(struct apply *, struct report *);
    bool is_answered;       /* the job's fetch_await() is over */
    struct envelope *chunk; /* the answer for fetch_await(), while the job continues */
    bool grows, may_extend; /* IS_GROWING, IS_TAIL */
    struct growth *growth;  /* append/grow.c, else NULL */
    uint64_t content_id;    /* the content id of a file that was fetched as a stub */
    bool has_none_kept;
    struct held *held;
    uint64_t fetched; /* bytes received */
    uint64_t version; /* of the file being fetched */
    unsigned tries;
    uint64_t reserved; /* the most bytes in memory while the change runs */
};

struct seqs {
    uint64_t *at;
    size_t count, room;
};

struct pace {
    struct rate rate;
    bool is_paused;
    bool has_delayed; /* some change may be delayed */
    uint64_t attempt; /* of the FETCH that has no answer yet; 0: none */
};

struct store {
    struct host *host;
    uint64_t number;
    char name[STORE_NAME_BYTES];
    const struct backend_kind *kind;
    struct backend *backend;     /* NULL: not open yet, see `down` */
    struct fibers fibers;        /* for jobs, which wait for the backend or for the reader */
    struct stagings *stagings;   /* only for the primary, else NULL */
    struct backend_args opened;  /* owns its strings */
    struct known_places *places; /* an owned copy; NULL: accept any place */
    unsigned place_index;        /* of this backup in `places` */
    const struct backend_kind *primary_kind;
    struct backend_args primary; /* for lookups on the primary */
    struct marker *marker;       /* the place's marker, as last written; NULL: not judged yet */
    bool is_marking;             /* a job reads or writes the marker */
    uint64_t marking_next_ms;    /* the earliest time for the next marker */
    uint64_t checking_ms;        /* the time to read the marker again, even without a change */
    uint64_t marked_seq;         /* the highest change, according to the marker at the place */
    uint64_t highest;            /* the highest seq applied at the place */
    uint64_t complete;           /* from the last REACH */

    struct report down; /* why the handle is missing or not trusted */
    uint64_t open_next_ms;
    uint64_t watch_ms; /* the time to check the path of a backup's place again; 0: now */
    bool is_ahead;     /* the primary was set back: only clients that name the backup may read */
    bool is_lost;      /* a flush failed: changes through this handle are uncertain */

    bool doubts_copies; /* since a failed flush: the cache may show bytes that the disk lacks */
    struct prefixes prefixes;

    struct intake *intake;   /* the backup's log, if any, while open; else NULL */
    size_t unlogged_running; /* running changes that are not logged */
    bool has_unlogged;       /* unlogged changes have ended and are not flushed */

    struct path_locks *turns;   /* path locks of a slow primary; else NULL */
    struct apply *alive;        /* with `turns`: unfinished changes, in order of arrival */
    struct apply *asking;       /* changes that wait for their turn */
    struct flush_turn *flushes; /* flushes that wait for changes in `alive` */
    uint64_t heard;
    struct apply *waiting; /* not begun: after a barrier, or to be logged first */
    struct apply *started;
    struct apply *fetching; /* started changes that fetch */
    uint64_t reserved;      /* bytes reserved by all started changes */
    size_t running;
    size_t unsettled; /* changes received and not ended: a flush waits for them */
    bool barrier_runs;
    bool is_advancing;
    struct pace pace;

    uint64_t flush_delay_ms, flush_items;
    struct conf *conf; /* held */
    bool has_replica;

    struct seqs applied;    /* not yet durable */
    struct seqs flushing;   /* changes covered by the running flush */
    uint64_t flush_due_ms;  /* flush time, unless another change comes */
    uint64_t flush_late_ms; /* the latest flush time */
    struct seqs tickets, tickets_flushing;
    bool is_flushing;
    bool is_awaited; /* a client waits for a change that has begun since the last flush */
    struct flush flush;
};

/* A stopping backup drops changes that have not begun. The changes stay pending. */
bool store_is_dropping(const struct store *);
void send_applied(struct store *, uint64_t attempt, enum outcome, const struct report *);
void seqs_add(struct seqs *, uint64_t seq);
void store_flush(struct store *); /* flush applied changes; no flush may be running */

/* store_turns.c: only for a store with `turns`, except turns_open */
void turns_open(struct store *);
void turn_ask(struct apply *); /* the change moves to `waiting` when its turn comes */
void turn_ask_flush(struct store *, uint64_t ticket);
void turn_end(struct apply *);
void turns_close(struct store *); /* drops the changes that wait for a turn */

/* store_apply.c */
struct apply *apply_new(struct store *, const struct message_apply *, struct body *take);
void apply_free(struct apply *);
void apply_set_attributes(struct apply *, struct view); /* while the change is not begun */
/* Begin the change in the backend. false: the change has ended and is freed. */
bool apply_begin(struct apply *);
void apply_cancel(struct apply *); /* cancel if begun; the change may begin again */
/* Give bytes to the backend, and keep the bytes until they are consumed. */
void apply_give(struct apply *, struct body *take);
void apply_end(struct apply *, enum outcome, const struct report *);
/*
 * Run a job for the change. The job's outcome ends the change, unless the job has sent a FETCH as
 * its last step.
 */
void apply_run(struct apply *, enum outcome (*job)(struct apply *, struct report *));
struct blocking apply_place(const struct apply *); /* for the job */
/* For the job: prove_copy() of the wanted version at this path. */
enum outcome apply_prove(const struct apply *, const char *path, struct report *);
/* Begin the waiting changes that are no longer blocked. */
void applies_advance(struct store *);

/* store_fetch.c */
void fetch_start(struct apply *); /* a PUT without its content, or a prune */
void fetch_stop(struct apply *);
void fetch_drop_hash(struct apply *);
/* The primary's file is damaged: ask for a mend, and describe the failure. */
enum outcome fetch_found_damage(const struct apply *, struct report *);
/* `length` 0 asks for metadata. UINT64_MAX asks for content of apply.path, and may be delayed. */
void fetch_request(struct apply *, const char *path, uint64_t length);
void send_fetch(struct apply *, const char *path, uint64_t length); /* at once */
/* For a job: like fetch_request, and wait. After DONE, apply.chunk is valid until the next wait. */
enum outcome fetch_await(struct apply *, const char *path, uint64_t length, struct report *);
void fetch_continue(struct apply *);   /* end that wait */
void fetch_from_start(struct apply *); /* from the first byte */
/* Like fetch_from_start, after the backend has found a wrong hash or head. false: another cause. */
bool fetch_unnamed(struct apply *);
/* Give fetched bytes to the backend, and fetch more up to the offset `end`. */
void fetch_give(struct apply *, struct body *take, uint64_t end);
void fetch_more(struct apply *); /* all fetched bytes are consumed */
bool fetch_has_room(const struct store *, const struct apply *); /* for one more change */
void fetch_on_chunk(struct store *, struct envelope *);          /* a CHUNK */

/* A policy excludes the file from this backup. */
bool apply_is_excluded(const struct apply *, const char *path, uint64_t size);

/* append/grow.c */
enum outcome grow_job(struct apply *, struct report *);
uint64_t grow_left(const struct apply *); /* bytes to fetch */
void grow_on_chunk(struct apply *, const struct message_chunk *, struct body *take);

/* store_pace.c */
void on_pace(void *, struct envelope *);
bool pace_delays(struct apply *);                    /* true: pace_work() sends the FETCH */
void pace_charge(struct store *, struct envelope *); /* an APPLY or a CHUNK */
void pace_work(struct store *);

/* store_compare.c */
void compare_on_chunk(struct apply *, const struct message_chunk *, const struct report *);
/* For a job, before a policy takes the copy away. DONE: the removal loses no bytes. */
enum outcome compare_excluded(struct apply *, struct report *);
/* Set only the attributes if the copy is right. Otherwise fetch the file. */
enum outcome attributes_job(struct apply *, struct report *);

/* store_aside.c */
/* For a job: give a wrong copy a second name. DONE: another file may replace the copy. */
enum outcome aside_keep(struct apply *, const struct proof *wrong, struct report *);
enum outcome aside_keep_newer(struct apply *, const struct proof *newer, struct report *);
enum outcome prove_job(struct apply *, struct report *); /* an APPLY_PROVE */
enum outcome mend_job(struct apply *, struct report *);  /* an APPLY_MEND */
void asides_report(struct store *);                      /* after the place is opened */

/* store_keep.c */
enum outcome keep_job(struct apply *, struct report *);  /* an APPLY_KEEP */
enum outcome note_job(struct apply *, struct report *);  /* an APPLY_NOTE */
enum outcome sweep_job(struct apply *, struct report *); /* an APPLY_SWEEP */
/*
 * Link the content `content_id` to the path. If this backup does not keep the content, fetch the
 * content.
 */
enum outcome link_kept_job(struct apply *, struct report *);

/* store_intake.c */
bool intake_admits(const struct store *, const struct apply *); /* the change may begin */
void intake_work(struct store *); /* the mailbox is empty: log or flush for waiting changes */
void intake_stop(struct store *); /* before the handle is closed */

/* store_place.c */
/* Call before the handle is opened. Fails if the place does not belong to this backup. */
enum outcome place_check(struct store *, struct report *);
/* Does the path still lead to the open directory? If not, `down` has the reason. */
bool place_is_there(struct store *);
/* Check the marker, and write the highest applied change there: when due, and at the end. */
void place_tend_marker(struct store *, bool is_last);
uint64_t place_marker_due_ms(const struct store *); /* in clock_ms(); UINT64_MAX: never */

/* store_handle.c */
enum outcome handle_open(struct store *, struct report *);
bool handle_is_open(struct store *);      /* periodically tries to open the handle */
void handle_send_reached(struct store *); /* tell the journal if the place opens, or why not */
void handle_close(struct store *);        /* also ends the jobs, without an answer */
void handle_give_up(struct store *);      /* answer all changes and open the handle again */

#endif
