#ifndef ACTORS_BACKUP_QUEUE_INTERNAL_H
#define ACTORS_BACKUP_QUEUE_INTERNAL_H

/*
 * The internals of the queues. queue.h defines "item" and "by state".
 *
 *     queue.c          how a new change affects the items
 *     queue_add.c      changes from the journal, and their waiters
 *     queue_rename.c   how a RENAME affects the items
 *     queue_send.c     the next item to send, and the result of an attempt
 *     queue_breaker.c  whether a failure is the fault of the backup
 *     queue_backoff.c  paths that back off after a failure, until the cause is gone
 *     queue_walk.c     the walk of a tree
 *     queue_arrive.c   the waiters of a tree, after the comparison
 *     queue_save.c     the part of a backlog that is in the catalog
 *     queue_park.c     failed paths that are parked in the catalog when memory is full
 *     queue_view.c     the state for operators and waiters
 *     queue_moved.c    items by state; an old copy stays until the new copy has arrived
 *     queue_fresh.c    whether a path may be stale on a backup
 *
 * A row is an item saved in the catalog. A spilled row has no item in memory. A parked row is a
 * spilled row that backs off after a failure.
 */

#include "actors/backup/queue.h"
#include "actors/backup/wait.h"

#include <uthash.h>
#include <utlist.h>

enum item_state { READY, BACKING_OFF, SENT, WALKING };

/*
 * Flags for the kind of a new item. REMOVES: a recorded change removed the path, so the backup may
 * remove files that the primary does not have. COMPARES: no change is pending, so equal size and
 * time are enough.
 */
enum { REMOVES = 256, COMPARES = 512, KIND_MASK = 255 };

struct item {
    UT_hash_handle hh;        /* in queue.items while this is the newest item of the path */
    struct item *prev, *next; /* in queue.ready or .backing_off */
    uint64_t seq;             /* the newest change that the item covers */
    uint64_t first_seq;       /* the oldest change that the item covers */
    uint64_t dropped_seq;     /* the newest change taken over from items below the path */
    uint64_t size, mtime_ns;
    uint64_t since_ms;   /* clock_ms() when the path became pending */
    uint64_t due_ms;     /* BACKING_OFF: the end of the backoff */
    uint64_t attempt;    /* SENT: the number of the attempt */
    uint64_t suspect_in; /* queue.successes + 1 at the time of the last failure */
    struct body *body;
    char *attributes; /* PUT: kept and dropped with the body; or NULL */
    size_t attribute_bytes;
    uint64_t was_ns; /* PUT: as in APPLY */
    char *to;        /* RENAME */
    char *after;     /* SYNC_TREE: where the comparison continues, or NULL */
    char *reason;    /* of the last failure */
    char *moved_to;  /* the new name, which must arrive first; or NULL */
    bool is_held;    /* BACKING_OFF: waits for moved_to */
    struct wait_link *links;
    uint32_t detached_at; /* index of the first later rename in queue.renames */
    uint32_t mode;
    uint16_t rounds;        /* failed rounds */
    uint16_t tries;         /* in the current round */
    uint8_t kind;           /* enum change_kind, or LAG_... */
    uint8_t state;          /* enum item_state */
    uint8_t cause;          /* enum cause: of the last failure */
    bool is_barrier;        /* the replaced item is in flight */
    bool removes;           /* see REMOVES */
    bool compares;          /* see COMPARES */
    bool sets_aside;        /* see queue_newer() */
    bool grows, may_extend; /* see struct order */
    bool is_exact;          /* covers exactly the changes of the path up to seq */
    bool is_newest;         /* is in queue.items */
    /*
     * The item has replaced a tree item that is in flight, so after a restart both are pending.
     * RENAME: the target had a pending tree item, which is pending again if the RENAME fails.
     */
    bool covers_tree;
    bool is_file;     /* RENAME: of a file */
    bool is_detached; /* a later RENAME moves the path */
    bool is_disowned; /* a failure does not matter: the result will be removed anyway */
    bool is_saved;    /* has a row in the catalog */
    bool is_dirty;    /* the row is missing or out of date */
    bool is_quarantined, is_dead;
    bool is_probe; /* other items with the same cause of failure wait for this item */
    bool was_quarantined, was_dead; /* before the item became a probe */
    char path[];
};

struct sent {
    UT_hash_handle hh; /* by attempt */
    uint64_t attempt;
    struct item *item; /* NULL: the walk of this attempt was cancelled */
    bool is_probe;
    bool prunes_tree;  /* a SYNC_PRUNE before a walk */
    bool is_overtaken; /* see queue_overtaken() */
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

struct queue {
    uint32_t id;
    char *name;
    struct item *items; /* the newest item of each path */
    struct item *ready, *backing_off;
    struct sent *sent;
    uint64_t last_barrier; /* attempt number */
    struct item *walking;  /* the tree being walked, or NULL */
    uint64_t walk_number;
    char *walk_after;
    bool walk_asked, walk_done, walk_failed, walk_pruned;
    struct filling filling;
    bool is_cache;
    bool root_found; /* the walk has found the root of the tree */
    uint64_t root_size;
    struct moved *renames; /* all renames since the oldest detached item */
    size_t rename_count, rename_room;
    uint64_t detached;            /* number of detached items */
    bool has_held;                /* some items that back off have is_held, or had it */
    struct wait_link *idle_links; /* waiters for rows; move to an arrival when all are loaded */
    struct arrival *arrivals;     /* compared trees, with their waiters */

    uint64_t count, bytes;           /* of items in memory */
    uint64_t ready_count;            /* length of `ready` */
    uint64_t body_bytes;             /* memory used by bodies */
    bool has_rows;                   /* the catalog may have rows that are not in memory */
    uint64_t spilled, spilled_bytes; /* rows that are not in memory, for the status */
    uint64_t backoff_due_ms;         /* no backoff ends before this time */
    char *loaded_path;               /* path of the last loaded row */
    uint64_t loaded_seq;             /* seq of the last loaded row */

    bool has_parked;        /* some rows are parked; see actors/backup/queue_park.c */
    bool is_scanning;       /* a scan of all rows is in progress */
    uint64_t parked_due_ms; /* no parked row is due before this time */
    uint64_t looked_ms;     /* the end of the last scan */
    uint64_t parked_seq;    /* no parked row has a newer change */
    uint64_t parked[2];     /* quarantined and dead parked rows; upper bounds */
    uint64_t seen_due_ms;   /* as above, for the current scan */
    uint64_t seen_parked[2];
    char *retried; /* retry all parked rows in this tree now; or NULL */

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
    uint64_t promised, applied, superseded; /* items and rows; see actors/backup/queue.h */
    uint64_t applied_bytes;
    uint64_t failures;
};

struct queues {
    struct queues_args args;
    struct queue *of; /* by the index of the backup */
    unsigned backup_count;
    uint64_t next_attempt;
    uint64_t random;
};

struct item *queue_find(struct queue *, const char *path);
struct item *queue_item_new(struct queue *, const char *path, unsigned kind, uint64_t seq);
/* Add the item to the list for its state, or remove the item from the list. */
void queue_list(struct queue *, struct item *, bool in_front);
void queue_unlist(struct queue *, struct item *);
/*
 * Free an item that is in no list, and update the totals. The caller counts the item as applied or
 * superseded.
 */
void queue_forget(struct queues *, struct queue *, struct item *);
void queue_set_filling(struct queues *, struct queue *, bool is_on);
void queue_drop_body(struct queue *, struct item *);
void queue_unindex(struct queue *, struct item *);

/* Set or replace the item of a path. NULL: the item was spilled to the catalog. */
struct item *queue_set(struct queues *, struct queue *, const struct update *, unsigned kind);
/* Like queue_set(), but by state, and also if the existing item has a newer seq. */
struct item *queue_set_state(struct queues *, struct queue *, const char *path, uint64_t seq,
    unsigned kind, uint64_t size);
/* Like queue_set_state(), for the old name of a RENAME. */
struct item *queue_set_left(struct queues *, struct queue *, const char *path, uint64_t seq,
    unsigned kind, const char *to);
/* Delay the item if the renamed file has not yet arrived under the new name. */
bool queue_hold_back(struct queues *, struct queue *, struct item *);
/* Queue one delayed item again whose new name has arrived. False: no such item exists. */
bool queue_let_go(struct queues *, struct queue *);
/* The current name of a path of a detached item, after all later renames. The caller frees it. */
char *queue_current_name(const struct queue *, const struct item *, const char *path);
/*
 * Drop the items below a path (with `at_too`, also at the path) that a later change removes or
 * replaces. The items count as superseded, and their waiters move to `heir`. `newest_seq` is raised
 * to the newest dropped change, for future waiters. Returns the number of dropped items.
 */
uint64_t queue_drop_below(struct queues *, struct queue *, const char *path, bool at_too,
    struct wait_link **heir, uint64_t *newest_seq);
/*
 * Attach the waiter (may be NULL) to the item. Without an item, wait for all rows in the catalog.
 */
void queue_hold(struct queues *, struct queue *, struct item *, struct wait *);
void queue_hold_all(struct queues *, struct queue *, struct item *, const struct wait_link *);
/* Attach the waiter to all pending items at and below the path. */
void queue_hold_below(struct queues *, struct queue *, const char *path, struct wait *);
void queue_rename(struct queues *, struct queue *, const struct update *, struct wait *);
void queue_rename_by_state(struct queues *, struct queue *, const struct update *, struct wait *);
/* The equivalent kind by state, for the case that the state of the backup is unknown. */
unsigned queue_by_state(unsigned kind);
bool queue_takes(unsigned kind); /* a client's change that removes a path */
/* The REMOVES and COMPARES flags of an item. */
unsigned queue_flags(const struct item *);

/* Visit every item in memory once. */
void queue_each_item(struct queue *, void (*each)(void *context, struct item *), void *context);
/* The item of a path, loaded from the catalog if necessary; or NULL. */
struct item *queue_recall(struct queues *, struct queue *, const char *path);

/* The backoff after this number of failures, with jitter. */
uint64_t queue_backoff_ms(struct queues *, unsigned doublings, uint64_t most);
void queue_set_reason(char **place, struct view reason);
void queue_note_success(struct queue *);
/* True if the backup, not the path, is to blame. */
bool queue_note_failure(struct queues *, struct queue *, const struct sent *, enum outcome,
    enum cause, struct view reason);
/* With an open breaker: the time of the next probe, in clock_ms(). */
uint64_t queue_probe_ms(const struct queue *);
/* The item for the next probe. NULL: the queue is empty. */
struct item *queue_probe(struct queue *);

/* True if the path, not the backup, is to blame. Other paths may succeed. */
bool queue_blames_path(const struct item *, enum outcome, enum cause);
/* Start the backoff of a failed item that is in no list. The duration depends on the failure. */
void queue_back_off_until(struct queue *, struct item *, uint64_t due_ms);
void queue_back_off(struct queues *, struct queue *, struct item *, enum outcome, enum cause);
/* Files at the head of the queue back off without an attempt if they are known not to fit. */
void queue_pass_over(struct queues *, struct queue *);
/*
 * Queue one path per cause as a probe, if probes are due. queue_cause_ms() returns the due time in
 * clock_ms(), or UINT64_MAX.
 */
void queue_probe_causes(struct queues *, struct queue *);
uint64_t queue_cause_ms(const struct queue *);
/* True if all queued and sent items are such probes. `counts`: quarantined and dead probes. */
bool queue_only_probes(const struct queue *, uint64_t counts[2]);
/* The backup has applied the item. Items that back off for the same cause become due. */
void queue_end_cause(struct queues *, struct queue *, const struct item *);

/*
 * True if memory takes no more items. First tries to make room by parking items, so pointers to
 * items that back off become invalid.
 */
bool queue_is_full(struct queues *, struct queue *);
void queue_spill(struct queues *, struct queue *, const struct update *, unsigned kind);
/* Reduce the count of spilled rows. Returns how many of the rows had been counted as spilled. */
uint64_t queue_unspill(struct queue *, uint64_t rows, uint64_t bytes);
/* True if there are rows to load, and memory has room. */
bool queue_may_load(const struct queues *, const struct queue *);
void queue_load(struct queues *, struct queue *);
enum outcome queue_save_item(struct queues *, struct queue *, struct item *, struct report *);
void queue_unsave(struct queues *, struct queue *, struct item *);

/* Park the items that have a long backoff. False: no item was parked. */
bool queue_make_room(struct queues *, struct queue *);
/* The item of a path, loaded from the catalog if parked; or NULL. */
struct item *queue_known(struct queues *, struct queue *, const char *path);
void queue_see_all(struct queue *);
/* When the next parked row is due, in clock_ms(). UINT64_MAX: never. */
uint64_t queue_parked_due_ms(const struct queues *, const struct queue *);
/* Retry all parked rows at and below the path now. Returns their number, as far as known. */
uint64_t queue_retry_parked(struct queues *, struct queue *, const char *path);
/* During a scan: true if the row stays parked until due_ms. */
bool queue_stays_parked(struct queue *, const struct catalog_pending *, uint64_t due_ms);
void queue_seen_all(struct queue *);
/* Limit the number of parked rows to the number of spilled rows. */
void queue_count_parked(struct queue *);
bool queue_has_parked_in(struct queues *, struct queue *, const char *path);
/* True if a parked row may cover change `seq`. If seq is 0: a change at or below the path. */
bool queue_is_parked(struct queues *, struct queue *, uint64_t seq, const char *path);

/* Suspend a comparison so that other trees can pass; it continues later. False: not now. */
bool queue_suspend_walk(struct queue *);
/* May this queued tree suspend the current walk? */
bool queue_outranks_walk(const struct queue *, const struct item *tree);
/* Queue the tree again. The next walk starts from the beginning. */
void queue_cancel_walk(struct queue *);
/* Free the tree item if the walk and the prune are complete. Back off if either has failed. */
void queue_finish_walk(struct queues *, struct queue *);
void queue_back_off_tree(struct queue *);
/* The path was applied by state. The waiters of a tree now wait for all changes visible in it. */
void queue_arrived(struct queue *, const char *path, struct wait_link **);
/* True if an attempt by state at, above or below the path may have seen a newer change. */
bool queue_has_arrivals(const struct queue *, const char *path);
/* True if the effect of the item depends on the primary at the time of the attempt. */
bool queue_reads_primary(const struct item *);
/*
 * True if the item covers only the changes of its own path, from first_seq on. Other items have
 * replaced dropped items, or come from a start.
 */
bool queue_is_of_path(const struct item *);
void queue_await_arrivals(struct queues *, struct queue *, struct wait *);
void queue_forget_arrivals(struct queues *, struct queue *);
unsigned queue_index(const struct queues *, const struct queue *);

#endif
