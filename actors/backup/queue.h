#ifndef ACTORS_BACKUP_QUEUE_H
#define ACTORS_BACKUP_QUEUE_H

/*
 * queue - the queue of each backup: which paths are pending, and what to send next.
 *
 * An item of the queue is a pending path: "make this path equal to version seq or a later version".
 * Each backup has at most one item per path. A newer change of a path replaces the item, so the
 * cost of a backlog depends on the number of paths, not of writes. Items are sent in the order of
 * the journal, many at a time. An item that must not overlap with other items is sent as a barrier.
 *
 *     add ──▶ ready ──next──▶ sent ──ended done──▶ gone
 *               ▲               │
 *               └─due── backing off ◀── ended retry|refused
 *
 * An item that was never sent describes an action: PUT these bytes, RENAME this tree. After a
 * failure or a restart, the queue does not know whether the action arrived, or which changes
 * followed. The item then describes the wanted state. Such an item "by state" can be applied at any
 * time and any number of times:
 *
 *     SYNC_PATH    make the path equal to the primary's current version
 *     SYNC_PRUNE   at and below the path, remove the files that the primary does not have
 *     SYNC_TREE    both, for the whole tree at the path: prune, then walk
 *
 * These steps never remove a file that the primary has, so a backup keeps every file that it has
 * acknowledged. And only a recorded change removes files. A comparison (queue_resync) only copies.
 * Files that only the backup has stay, and are listed as "held".
 *
 * At most `window_items` items of a backup are in memory. The rest of the backlog is in the catalog
 * and is loaded as the queue empties.
 *
 * Failures: a failed path backs off, longer after each failure. After each wait (growing,
 * with jitter), one path per cause is tried again. If this path succeeds, all paths with the same
 * cause are due. If every path fails, the breaker of the backup opens: the queue sends only one
 * probe at a time, and blames no path.
 *
 * Counters: a new or renewed item counts as promised. The item ends as either applied or
 * superseded. An item is superseded by a newer item of the path, by the removal of a tree, or by an
 * item by state. At any time
 *
 *     promised = applied + superseded + pending
 *
 * Pending includes dead (refused) and quarantined items. A change is one item, with two exceptions:
 * a RENAME by state is two items, and a tree gets one item for each path. Changes that policies
 * exclude from a backup are not counted.
 */

#include "actors/catalog/catalog.h"
#include "backends/backend.h"
#include "transport/body.h"

#include <stdint.h>

struct queues;

struct queues_args {
    struct catalog *catalog;
    uint64_t window_items, window_bytes, in_flight;
    uint64_t retry_interval_ms, backoff_base_ms, retries_per_round, quarantine_after;
    uint64_t breaker_max_ms, quarantine_ms;
    uint64_t first_attempt; /* the first attempt number; higher than in all earlier runs */
    uint64_t seed;          /* for the jitter */
};

/* A waiter: a request that waits for backups. See actors/backup/wait.h. */
struct wait;

/* A change that the primary has applied. */
struct update {
    uint64_t seq;
    enum change_kind kind;
    const char *path, *to;
    const char *left_for; /* the new name of the file that was at `path`; or NULL */
    bool is_directory;    /* RENAME: of a directory; REMOVE_TREE: of an empty directory */
    uint32_t mode;
    uint64_t size, mtime_ns;
    const struct body *body; /* the whole file; NULL: fetch the content when sending */
    bool is_append;          /* a PUT that has only added bytes */
    struct view attributes;
    uint64_t was_ns; /* as in APPLY */
    bool is_applied; /* queue_compare: the primary has the change; a policy may exclude the file */
};

/* A change to send. Valid until the next call. */
struct order {
    uint64_t attempt, seq;
    unsigned kind; /* enum change_kind, SYNC_PATH or SYNC_PRUNE */
    const char *path, *to;
    uint32_t mode;
    uint64_t size, mtime_ns;
    bool is_barrier;
    bool removes;            /* a recorded removal: remove files that the primary does not have */
    bool compares;           /* no change is pending: an equal copy stays unchanged */
    bool sets_aside;         /* see queue_newer() */
    bool grows;              /* a PUT whose newest change is an append */
    bool may_extend;         /* no pending change has failed, or needs a whole copy */
    bool is_awaited;         /* a client still waits for this change */
    const struct body *body; /* of a PUT; NULL: the content is fetched, or empty */
    struct view attributes;  /* of a PUT */
    uint64_t was_ns;         /* as in APPLY */
};

struct queue_state {
    const char *state; /* idle, filling, syncing, behind, stalled, down */
    uint64_t pending, pending_bytes;
    uint64_t lag_ms;
    const char *oldest_path; /* or NULL */
    const char *reason;      /* of the last failure, while still relevant; or "" */
    uint64_t quarantined, dead;
    uint64_t promised, applied, superseded; /* see "Counters" above */
    uint64_t applied_bytes;
    uint64_t failures;
    uint64_t probe_ms;
    uint64_t older;         /* filling: number of older files, after the count */
    uint64_t held, missing; /* files that the primary does not have */
    bool is_comparing;      /* with the whole primary, in any state: older files may be missing */
};

struct queues *queues_new(const struct queues_args *);
void queues_free(struct queues **);

/*
 * Add a backup and load its pending paths from the catalog. Returns the index of the backup: the
 * number of backups added before.
 */
unsigned queues_add(struct queues *, uint32_t id, const char *name);

/*
 * Like queues_add(), but move the queue of a backup out of the queues `old`, with its attempts and
 * waiters. The caller renumbers the waiters (wait.h).
 */
void queues_take(struct queues *, struct queues *old, unsigned old_backup);
/* The backup has a new store. Repeat the attempts of the old store, and all failed paths. */
void queue_restart(struct queues *, unsigned backup);

/*
 * Declare the backup a cache, which is empty after a restart. After a rename, the removal of the
 * old copy need not wait for the new copy.
 */
void queue_is_cache(struct queues *, unsigned backup);

/* Enqueue a change. `wait` (or NULL) is released when the backup has this or a later version. */
void queue_add(struct queues *, unsigned backup, const struct update *, struct wait *);

/* Enqueue a change that recovery reads from the journal. The change may or may not have arrived. */
void queue_add_again(struct queues *, unsigned backup, const struct update *);
/*
 * Enqueue the paths of a change by state. There are two uses: the primary has refused the change
 * and left an unknown state, or the backup's policies affect the change. `wait` may be NULL.
 */
void queue_compare(struct queues *, unsigned backup, const struct update *, struct wait *);
/* Recovery: the backup has applied seq. Remove the item of the path, unless the item is newer. */
void queue_was_applied(struct queues *, unsigned backup, const char *path, uint64_t seq);

/* Remove the path at an operator's request, without a recorded change. */
void queue_prune(struct queues *, unsigned backup, const char *path, uint64_t seq);

/* Compare one file that is not pending, as queue_resync() compares each file of a tree. */
void queue_compare_file(struct queues *, unsigned backup, const char *path, uint64_t seq,
    uint64_t size);

/* Compare the whole tree with the primary. Copy the differences, but remove no file. */
void queue_resync(struct queues *, unsigned backup, const char *path, uint64_t seq);

/* Get the next change to send now. False: no change is ready. */
bool queue_next(struct queues *, unsigned backup, struct order *);

/*
 * Does a failure with this cause count as a fault of the backup? Not if the source has changed in
 * the meantime: the current version is sent instead.
 */
bool queue_is_fault(const struct queues *, unsigned backup, uint64_t attempt, enum cause);

/*
 * The attempt has found no file on the primary, because a later change has removed the file.  The
 * backup still has an old version, so the attempt acknowledges no write.  If the attempt removes
 * an empty directory, and the removal of `path` is older, the attempt is repeated later.
 */
void queue_overtaken(struct queues *, unsigned backup, uint64_t attempt, const char *path);

/*
 * Record the result of an attempt. Returns the seq that the journal may note as applied, or 0. The
 * result is 0, for example, for an item from a failed RENAME or from a walk.
 */
uint64_t queue_ended(struct queues *, unsigned backup, uint64_t attempt, enum outcome, enum cause,
    struct view reason);

/*
 * A comparison has found a different file, or no file. Enqueue a copy. False: the attempt is not a
 * known comparison. `*path` is valid until the next call, or NULL if the item is in the catalog.
 */
bool queue_differs(struct queues *, unsigned backup, uint64_t attempt, const char **path,
    uint64_t *size);

/*
 * A comparison has found a newer file on the backup, and no change of the path explains the file.
 * End the attempt, and enqueue a comparison that sets the file aside.
 */
void queue_newer(struct queues *, unsigned backup, uint64_t attempt);

/* Get the tree to walk and where to continue, or false. One tree per backup at a time. */
bool queue_walk(struct queues *, unsigned backup, const char **path, const char **after);
uint64_t queue_walk_limit(const struct queues *, unsigned backup); /* maximum entries per page */
/* The number of the current walk. The caller must drop answers for earlier walks. */
uint64_t queue_walk_number(const struct queues *, unsigned backup);
/* Report the results of the walk: each entry, then the end of the page. */
void queue_walk_found(struct queues *, unsigned backup, const char *path, uint64_t size);
void queue_walk_paged(struct queues *, unsigned backup, bool has_more, struct view next);
void queue_walk_failed(struct queues *, unsigned backup, enum outcome, enum cause,
    struct view reason);
/*
 * The primary denies access to a path: the walk could not list a directory, or a prune attempt has
 * skipped the path. The path gets a separate item (a tree item for a directory) and is retried at
 * growing intervals. The rest of the tree continues. True only for a newly found directory.
 */
bool queue_walk_closed(struct queues *, unsigned backup, const char *path, struct view reason);
bool queue_passed(struct queues *, unsigned backup, uint64_t attempt, const char *path,
    bool is_directory, struct view reason);

/*
 * Report the last logged change, and the seq up to which the primary has answered all changes.
 * Without this call, the waiters of a tree are never released.
 */
void queues_primary_is_at(struct queues *, uint64_t logged_seq, uint64_t answered_seq);

/* The time of the next timed work, in clock_ms(). UINT64_MAX: never. */
uint64_t queue_due_ms(const struct queues *, unsigned backup);

/* Retry the failed paths at and below `path` now. Returns their number. */
uint64_t queue_retry(struct queues *, unsigned backup, const char *path);

/* Attach a waiter to all pending items of change `seq`. If seq is 0: at and below `path`. */
void queue_await(struct queues *, unsigned backup, uint64_t seq, const char *path, struct wait *);

void queue_state(struct queues *, unsigned backup, struct queue_state *);
bool queue_is_idle(const struct queues *, unsigned backup); /* the state "idle", in O(1) */

struct target {
    const char *path;
    uint64_t seq;
    unsigned kind; /* enum change_kind, or LAG_... */
    uint64_t size;
    unsigned failures;
    bool compares; /* found by a comparison */
    bool is_sent;  /* sent, but not answered yet */
    bool is_quarantined, is_dead;
    const char *reason;
};

/* Get the pending change of exactly this path. False: no pending change is known. */
bool queue_target(struct queues *, unsigned backup, const char *path, struct target *);

/* The oldest change that may be pending for a path. */
struct staleness {
    uint64_t since_ms; /* clock_ms() at the time of the change; 0: unknown */
    uint64_t seq;      /* 0: unknown */
};

/*
 * Can the path on the backup differ from the primary? False: if the backup has a file at the path,
 * the file is the primary's last acknowledged version, or a later version.
 */
bool queue_is_pending(struct queues *, unsigned backup, const char *path, struct staleness *);
/*
 * True if a change other than this attempt is pending for the path, or if the removal of a parent
 * directory is pending. Then the findings of the attempt are not reliable.
 */
bool queue_will_change(struct queues *, unsigned backup, uint64_t attempt, const char *path);
/* Report why the backup's place cannot be opened. An empty reason: the place is available again. */
void queue_reached(struct queues *, unsigned backup, struct view reason);
/* True if the breaker is open. */
bool queue_is_down(const struct queues *, unsigned backup);
/* Why the backup is down (open breaker or unreachable place). NULL: the backup is up. */
const char *queue_down_by(const struct queues *, unsigned backup);

/*
 * List the pending paths at and below `path` that sort after `after`: in order, without duplicates,
 * at most `limit`.
 */
size_t queue_targets(struct queues *, unsigned backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct target *), void *context);

/* Write unsaved items to the catalog, at most `limit` items. */
enum outcome queues_save(struct queues *, size_t limit, struct report *);

#endif
