#ifndef ACTORS_BACKUP_LEDGER_INTERNAL_H
#define ACTORS_BACKUP_LEDGER_INTERNAL_H

/*
 * The internals of the ledger: marks and queues. ledger.h defines "mark" and "by state".
 *
 *     ledger.c          how a new change affects the marks
 *     ledger_promise.c  changes from the journal, and their waiters
 *     ledger_rename.c   how a RENAME affects the marks
 *     ledger_send.c     the next mark to send, and the result of an attempt
 *     ledger_breaker.c  whether a failure is the fault of the backup
 *     ledger_rest.c     paths that back off after a failure, until the cause is gone
 *     ledger_walk.c     the walk of a tree
 *     ledger_arrive.c   the waiters of a tree, after the comparison
 *     ledger_save.c     the part of a backlog that is in the catalog
 *     ledger_sleep.c    failed paths that are parked in the catalog when memory is full
 *     ledger_view.c     the state for operators and waiters
 *     ledger_moved.c    marks by state; an old copy stays until the new copy has arrived
 *     ledger_fresh.c    whether a path may be stale on a backup
 *
 * A row is a mark saved in the catalog. A spilled row has no mark in memory. A sleeper is a spilled
 * row that is parked after a failure.
 */

#include "actors/backup/ledger.h"
#include "actors/backup/wait.h"

#include <uthash.h>
#include <utlist.h>

enum mark_state { QUEUED, RESTING, SENT, WALKING };

/*
 * Flags for the kind of a new mark. REMOVES: a recorded change removed the path, so the backup may
 * remove files that the primary does not have. COMPARES: no change is pending, so equal size and
 * time are enough.
 */
enum { REMOVES = 256, COMPARES = 512, KIND_MASK = 255 };

struct mark {
    UT_hash_handle hh;        /* in backup.marks while this is the newest mark of the path */
    struct mark *prev, *next; /* in backup.queue or .resting */
    uint64_t seq;             /* the newest change that the mark covers */
    uint64_t first_seq;       /* the oldest change that the mark covers */
    uint64_t dropped_seq;     /* the newest change taken over from marks below the path */
    uint64_t size, mtime_ns;
    uint64_t since_ms;   /* clock_ms() when the path became pending */
    uint64_t due_ms;     /* RESTING: the end of the backoff */
    uint64_t attempt;    /* SENT: the number of the attempt */
    uint64_t suspect_in; /* backup.successes + 1 at the time of the last failure */
    struct body *body;
    char *attributes; /* PUT: kept and dropped with the body; or NULL */
    size_t attribute_bytes;
    uint64_t was_ns; /* PUT: as in APPLY */
    char *to;        /* RENAME */
    char *after;     /* LAG_TREE: where the comparison continues, or NULL */
    char *reason;    /* of the last failure */
    char *moved_to;  /* the new name, which must arrive first; or NULL */
    bool is_held;    /* RESTING: waits for moved_to */
    struct wait_link *links;
    uint32_t detached_at; /* index of the first later rename in backup.renames */
    uint32_t mode;
    uint16_t rounds;        /* failed rounds */
    uint16_t tries;         /* in the current round */
    uint8_t kind;           /* enum change_kind, or LAG_... */
    uint8_t state;          /* enum mark_state */
    uint8_t cause;          /* enum cause: of the last failure */
    bool is_barrier;        /* the replaced mark is in flight */
    bool removes;           /* see REMOVES */
    bool compares;          /* see COMPARES */
    bool sets_aside;        /* see ledger_newer() */
    bool grows, may_extend; /* see struct order */
    bool is_exact;          /* covers exactly the changes of the path up to seq */
    bool is_newest;         /* is in backup.marks */
    /*
     * The mark has replaced a tree mark that is in flight, so after a restart both are pending.
     * RENAME: the target had a pending tree mark, which is pending again if the RENAME fails.
     */
    bool covers_tree;
    bool is_file;     /* RENAME: of a file */
    bool is_detached; /* a later RENAME moves the path */
    bool is_disowned; /* a failure does not matter: the result will be removed anyway */
    bool is_saved;    /* has a row in the catalog */
    bool is_dirty;    /* the row is missing or out of date */
    bool is_quarantined, is_dead;
    bool is_probe; /* other marks with the same cause of failure wait for this mark */
    bool was_quarantined, was_dead; /* before the mark became a probe */
    char path[];
};

struct sent {
    UT_hash_handle hh; /* by attempt */
    uint64_t attempt;
    struct mark *mark; /* NULL: the walk of this attempt was cancelled */
    bool is_probe;
    bool prunes_tree;  /* a LAG_PRUNE before a walk */
    bool is_overtaken; /* see ledger_overtaken() */
    bool is_early;     /* removes an empty directory before an older removal in the directory */
};

struct moved {
    char *from, *to;
};

/* A comparison with the whole primary: first count all files, then compare each file. */
struct filling {
    bool is_on, is_counting;
    uint64_t total, total_bytes, seen, copied;
};

struct arrival;

struct backup {
    uint32_t id;
    char *name;
    struct mark *marks; /* the newest mark of each path */
    struct mark *queue, *resting;
    struct sent *sent;
    uint64_t last_barrier; /* attempt number */
    struct mark *walking;  /* the tree being walked, or NULL */
    uint64_t walk_number;
    char *walk_after;
    bool walk_asked, walk_done, walk_failed, walk_pruned;
    struct filling filling;
    bool is_cache;
    bool root_found; /* the walk has found the root of the tree */
    uint64_t root_size;
    struct moved *renames; /* all renames since the oldest detached mark */
    size_t rename_count, rename_room;
    uint64_t detached;            /* number of detached marks */
    bool has_held;                /* some resting marks have is_held, or had it */
    struct wait_link *idle_links; /* waiters for rows; move to an arrival when all are loaded */
    struct arrival *arrivals;     /* compared trees, with their waiters */

    uint64_t count, bytes;           /* of marks in memory */
    uint64_t queued;                 /* length of `queue` */
    uint64_t body_bytes;             /* memory used by bodies */
    bool has_rows;                   /* the catalog may have rows that are not in memory */
    uint64_t spilled, spilled_bytes; /* rows that are not in memory, for the status */
    uint64_t rest_due_ms;            /* no resting mark is due before this time */
    char *loaded_path;               /* path of the last loaded row */
    uint64_t loaded_seq;             /* seq of the last loaded row */

    bool has_sleepers;     /* some rows are parked; see actors/backup/ledger_sleep.c */
    bool is_waking;        /* a scan of all rows is in progress */
    uint64_t sleep_due_ms; /* no sleeper is due before this time */
    uint64_t looked_ms;    /* the end of the last scan */
    uint64_t slept_seq;    /* no sleeper has a newer change */
    uint64_t sleepers[2];  /* quarantined and dead sleepers; upper bounds */
    uint64_t seen_due_ms;  /* as above, for the current scan */
    uint64_t seen_sleepers[2];
    char *woken; /* retry all sleepers in this tree now; or NULL */

    bool is_open;      /* the breaker is open: send only probes */
    unsigned in_a_row; /* failures since the last success */
    unsigned openings; /* failed probes since the last success */
    uint64_t probe_due_ms;
    uint64_t no_space_bytes; /* this size did not fit, larger files back off untried; 0: no limit */
    uint64_t cause_due_ms;   /* time of the next probes of causes; 0: no failure yet */
    unsigned cause_probes;   /* rounds of probes since the last successful probe */
    uint64_t successes;
    uint64_t suspects; /* paths that failed since the last success */
    char *reason;      /* of the last failure, until a success */
    char *shut_by;     /* why the place cannot be opened, or NULL */

    uint64_t quarantined, dead;
    uint64_t promised, applied, superseded; /* marks and rows; see actors/backup/ledger.h */
    uint64_t applied_bytes;
    uint64_t failures;
};

struct ledger {
    struct ledger_args args;
    struct backup *backups;
    unsigned backup_count;
    uint64_t next_attempt;
    uint64_t random;
};

struct mark *ledger_find(struct backup *, const char *path);
struct mark *ledger_mark_new(struct backup *, const char *path, unsigned kind, uint64_t seq);
/* Add the mark to the list for its state, or remove the mark from the list. */
void ledger_enqueue(struct backup *, struct mark *, bool in_front);
void ledger_unlist(struct backup *, struct mark *);
/*
 * Free a mark that is in no list, and update the totals. The caller counts the mark as applied or
 * superseded.
 */
void ledger_forget(struct ledger *, struct backup *, struct mark *);
void ledger_drop_body(struct backup *, struct mark *);
void ledger_unindex(struct backup *, struct mark *);

/* Set or replace the mark of a path. NULL: the mark was spilled to the catalog. */
struct mark *ledger_mark(struct ledger *, struct backup *, const struct promise *, unsigned kind);
/* Like ledger_mark(), but by state, and also if the existing mark has a newer seq. */
struct mark *ledger_mark_state(struct ledger *, struct backup *, const char *path, uint64_t seq,
    unsigned kind, uint64_t size);
/* Like ledger_mark_state(), for the old name of a RENAME. */
struct mark *ledger_mark_left(struct ledger *, struct backup *, const char *path, uint64_t seq,
    unsigned kind, const char *to);
/* Delay the mark if the renamed file has not yet arrived under the new name. */
bool ledger_hold_back(struct ledger *, struct backup *, struct mark *);
/* Queue one delayed mark again whose new name has arrived. False: no such mark exists. */
bool ledger_let_go(struct ledger *, struct backup *);
/* The current name of a path of a detached mark, after all later renames. The caller frees it. */
char *ledger_by_now(const struct backup *, const struct mark *, const char *path);
/*
 * Drop the marks below a path (with `at_too`, also at the path) that a later change removes or
 * replaces. The marks count as superseded, and their waiters move to `heir`. `newest_seq` is raised
 * to the newest dropped change, for future waiters. Returns the number of dropped marks.
 */
uint64_t ledger_drop_below(struct ledger *, struct backup *, const char *path, bool at_too,
    struct wait_link **heir, uint64_t *newest_seq);
/* Attach the waiter (may be NULL) to the mark. Without a mark, wait for all rows in the catalog. */
void ledger_hold(struct ledger *, struct backup *, struct mark *, struct wait *);
void ledger_hold_all(struct ledger *, struct backup *, struct mark *, const struct wait_link *);
/* Attach the waiter to all pending marks at and below the path. */
void ledger_hold_below(struct ledger *, struct backup *, const char *path, struct wait *);
void ledger_rename(struct ledger *, struct backup *, const struct promise *, struct wait *);
void ledger_rename_by_state(struct ledger *, struct backup *, const struct promise *,
    struct wait *);
/* The equivalent kind by state, for the case that the state of the backup is unknown. */
unsigned ledger_by_state(unsigned kind);
bool ledger_takes(unsigned kind); /* a client's change that removes a path */
/* The REMOVES and COMPARES flags of a mark. */
unsigned ledger_flags(const struct mark *);

/* Visit every mark in memory once. */
void ledger_each_mark(struct backup *, void (*each)(void *context, struct mark *), void *context);
/* The mark of a path, loaded from the catalog if necessary; or NULL. */
struct mark *ledger_recall(struct ledger *, struct backup *, const char *path);

/* The backoff after this number of failures, with jitter. */
uint64_t ledger_backoff_ms(struct ledger *, unsigned doublings, uint64_t most);
void ledger_set_reason(char **place, struct view reason);
void ledger_note_success(struct backup *);
/* True if the backup, not the path, is to blame. */
bool ledger_note_failure(struct ledger *, struct backup *, const struct sent *, enum outcome,
    enum cause, struct view reason);
/* With an open breaker: the time of the next probe, in clock_ms(). */
uint64_t ledger_probe_ms(const struct backup *);
/* The mark for the next probe. NULL: the queue is empty. */
struct mark *ledger_probe(struct backup *);

/* True if the path, not the backup, is to blame. Other paths may succeed. */
bool ledger_blames_path(const struct mark *, enum outcome, enum cause);
/* Start the backoff of a failed mark that is in no list. The duration depends on the failure. */
void ledger_rest_until(struct backup *, struct mark *, uint64_t due_ms);
void ledger_rest(struct ledger *, struct backup *, struct mark *, enum outcome, enum cause);
/* Files at the head of the queue back off without an attempt if they are known not to fit. */
void ledger_pass_over(struct ledger *, struct backup *);
/*
 * Queue one path per cause as a probe, if probes are due. ledger_cause_ms() returns the due time in
 * clock_ms(), or UINT64_MAX.
 */
void ledger_probe_causes(struct ledger *, struct backup *);
uint64_t ledger_cause_ms(const struct backup *);
/* True if all queued and sent marks are such probes. `counts`: quarantined and dead probes. */
bool ledger_only_probes(const struct backup *, uint64_t counts[2]);
/* The backup has applied the mark. Marks that back off for the same cause become due. */
void ledger_end_cause(struct ledger *, struct backup *, const struct mark *);

/*
 * True if memory takes no more marks. First tries to make room by parking marks, so pointers to
 * resting marks become invalid.
 */
bool ledger_is_full(struct ledger *, struct backup *);
void ledger_spill(struct ledger *, struct backup *, const struct promise *, unsigned kind);
/* Reduce the count of spilled rows. Returns how many of the rows had been counted as spilled. */
uint64_t ledger_unspill(struct backup *, uint64_t rows, uint64_t bytes);
/* True if there are rows to load, and memory has room. */
bool ledger_may_load(const struct ledger *, const struct backup *);
void ledger_load(struct ledger *, struct backup *);
enum outcome ledger_save_mark(struct ledger *, struct backup *, struct mark *, struct report *);
void ledger_unsave(struct ledger *, struct backup *, struct mark *);

/* Park the marks that have a long backoff. False: no mark was parked. */
bool ledger_make_room(struct ledger *, struct backup *);
/* The mark of a path, loaded from the catalog if parked; or NULL. */
struct mark *ledger_known(struct ledger *, struct backup *, const char *path);
void ledger_see_all(struct backup *);
/* When the next sleeper is due, in clock_ms(). UINT64_MAX: never. */
uint64_t ledger_wake_ms(const struct ledger *, const struct backup *);
/* Wake all sleepers at and below the path now. Returns their number, as far as known. */
uint64_t ledger_wake_all(struct ledger *, struct backup *, const char *path);
/* During a scan: true if the row stays parked until due_ms. */
bool ledger_sleeps_on(struct backup *, const struct catalog_lag *, uint64_t due_ms);
void ledger_seen_all(struct backup *);
/* Limit the number of sleepers to the number of spilled rows. */
void ledger_count_sleepers(struct backup *);
bool ledger_has_sleepers_in(struct ledger *, struct backup *, const char *path);
/* True if a sleeper may cover change `seq`. If seq is 0: a change at or below the path. */
bool ledger_sleeps(struct ledger *, struct backup *, uint64_t seq, const char *path);

/* Suspend a comparison so that other trees can pass; it continues later. False: not now. */
bool ledger_suspend_walk(struct backup *);
/* May this queued tree suspend the current walk? */
bool ledger_outranks_walk(const struct backup *, const struct mark *tree);
/* Queue the tree again. The next walk starts from the beginning. */
void ledger_cancel_walk(struct backup *);
/* Free the tree mark if the walk and the prune are complete. Back off if either has failed. */
void ledger_finish_walk(struct ledger *, struct backup *);
void ledger_rest_tree(struct backup *);
/* The path was applied by state. The waiters of a tree now wait for all changes visible in it. */
void ledger_arrived(struct backup *, const char *path, struct wait_link **);
/* True if an attempt by state at, above or below the path may have seen a newer change. */
bool ledger_has_arrivals(const struct backup *, const char *path);
/* True if the effect of the mark depends on the primary at the time of the attempt. */
bool ledger_reads_primary(const struct mark *);
/*
 * True if the mark covers only the changes of its own path, from first_seq on. Other marks have
 * replaced dropped marks, or come from a start.
 */
bool ledger_is_of_path(const struct mark *);
void ledger_await_arrivals(struct ledger *, struct backup *, struct wait *);
void ledger_forget_arrivals(struct ledger *, struct backup *);
unsigned ledger_index(const struct ledger *, const struct backup *);

#endif
