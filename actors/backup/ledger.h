#ifndef ACTORS_BACKUP_LEDGER_H
#define ACTORS_BACKUP_LEDGER_H

/*
 * ledger - the queue of each backup: which paths are pending, and what to send next.
 *
 * A mark is an entry of the queue: "make this path equal to version seq or a later version". Each
 * backup has at most one mark per path. A newer change of a path replaces the mark, so the cost of
 * a backlog depends on the number of paths, not of writes. Marks are sent in the order of the
 * journal, many at a time. A mark that must not overlap with other marks is sent as a barrier.
 *
 *     promise ──▶ queued ──next──▶ sent ──ended done──▶ gone
 *                   ▲                │
 *                   └── rested ── resting ◀── ended retry|refused
 *
 * A mark that was never sent describes an action: PUT these bytes, RENAME this tree. After a
 * failure or a restart, the ledger does not know whether the action arrived, or which changes
 * followed. The mark then describes the wanted state. Such a mark "by state" can be applied at any
 * time and any number of times:
 *
 *     LAG_PATH    make the path equal to the primary's current version
 *     LAG_PRUNE   at and below the path, remove the files that the primary does not have
 *     LAG_TREE    both, for the whole tree at the path: prune, then walk
 *
 * These steps never remove a file that the primary has, so a backup keeps every file that it has
 * acknowledged. And only a recorded change removes files. A comparison (ledger_resync) only copies.
 * Files that only the backup has stay, and are listed as "held".
 *
 * At most `window_items` marks of a backup are in memory. The rest of the backlog is in the catalog
 * and is loaded as the queue empties.
 *
 * Failures: a failed path backs off ("rests"), longer after each failure. After each wait (growing,
 * with jitter), one path per cause is tried again. If this path succeeds, all paths with the same
 * cause are due. If every path fails, the breaker of the backup opens: the ledger sends only one
 * probe at a time, and blames no path.
 *
 * Counters: a new or renewed mark counts as promised. The mark ends as either applied or
 * superseded. A mark is superseded by a newer mark of the path, by the removal of a tree, or by a
 * mark by state. At any time
 *
 *     promised = applied + superseded + pending
 *
 * Pending includes dead (refused) and quarantined marks. A change is one mark, with two exceptions:
 * a RENAME by state is two marks, and a tree gets one mark for each path. Changes that policies
 * exclude from a backup are not counted.
 */

#include "actors/catalog/catalog.h"
#include "backends/backend.h"
#include "transport/body.h"

#include <stdint.h>

struct ledger;

struct ledger_args {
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
struct promise {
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
    bool is_applied; /* ledger_compare: the primary has the change; a policy may exclude the file */
};

/* A change to send. Valid until the next call. */
struct order {
    uint64_t attempt, seq;
    unsigned kind; /* enum change_kind, LAG_PATH or LAG_PRUNE */
    const char *path, *to;
    uint32_t mode;
    uint64_t size, mtime_ns;
    bool is_barrier;
    bool removes;            /* a recorded removal: remove files that the primary does not have */
    bool compares;           /* no change is pending: an equal copy stays unchanged */
    bool sets_aside;         /* see ledger_newer() */
    bool grows;              /* a PUT whose newest change is an append */
    bool may_extend;         /* no pending change has failed, or needs a whole copy */
    bool is_awaited;         /* a client still waits for this change */
    const struct body *body; /* of a PUT; NULL: the content is fetched, or empty */
    struct view attributes;  /* of a PUT */
    uint64_t was_ns;         /* as in APPLY */
};

struct ledger_state {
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
};

struct ledger *ledger_new(const struct ledger_args *);
void ledger_free(struct ledger **);

/*
 * Add a backup and load its pending paths from the catalog. Returns the index of the backup: the
 * number of backups added before.
 */
unsigned ledger_add(struct ledger *, uint32_t id, const char *name);

/*
 * Like ledger_add(), but move the queue of a backup out of the ledger `old`, with its attempts and
 * waiters. The caller renumbers the waiters (wait.h).
 */
void ledger_take(struct ledger *, struct ledger *old, unsigned old_backup);
/* The backup has a new store. Repeat the attempts of the old store, and all failed paths. */
void ledger_restart(struct ledger *, unsigned backup);

/*
 * Declare the backup a cache, which is empty after a restart. After a rename, the removal of the
 * old copy need not wait for the new copy.
 */
void ledger_is_cache(struct ledger *, unsigned backup);

/* Enqueue a change. `wait` (or NULL) is released when the backup has this or a later version. */
void ledger_promise(struct ledger *, unsigned backup, const struct promise *, struct wait *);

/* Enqueue a change that recovery reads from the journal. The change may or may not have arrived. */
void ledger_promise_again(struct ledger *, unsigned backup, const struct promise *);
/*
 * Enqueue the paths of a change by state. There are two uses: the primary has refused the change
 * and left an unknown state, or the backup's policies affect the change. `wait` may be NULL.
 */
void ledger_compare(struct ledger *, unsigned backup, const struct promise *, struct wait *);
/* Recovery: the backup has applied seq. Remove the mark of the path, unless the mark is newer. */
void ledger_was_applied(struct ledger *, unsigned backup, const char *path, uint64_t seq);

/* Remove the path at an operator's request, without a recorded change. */
void ledger_prune(struct ledger *, unsigned backup, const char *path, uint64_t seq);

/* Compare one file that is not pending, as ledger_resync() compares each file of a tree. */
void ledger_compare_file(struct ledger *, unsigned backup, const char *path, uint64_t seq,
    uint64_t size);

/* Compare the whole tree with the primary. Copy the differences, but remove no file. */
void ledger_resync(struct ledger *, unsigned backup, const char *path, uint64_t seq);

/* Get the next change to send now. False: no change is ready. */
bool ledger_next(struct ledger *, unsigned backup, struct order *);

/*
 * Does a failure with this cause count as a fault of the backup? Not if the source has changed in
 * the meantime: the current version is sent instead.
 */
bool ledger_is_fault(const struct ledger *, unsigned backup, uint64_t attempt, enum cause);

/*
 * The attempt has found no file on the primary, because a later change has removed the file.  The
 * backup still has an old version, so the attempt acknowledges no write.  If the attempt removes
 * an empty directory, and the removal of `path` is older, the attempt is repeated later.
 */
void ledger_overtaken(struct ledger *, unsigned backup, uint64_t attempt, const char *path);

/*
 * Record the result of an attempt. Returns the seq that the journal may note as applied, or 0. The
 * result is 0, for example, for a mark from a failed RENAME or from a walk.
 */
uint64_t ledger_ended(struct ledger *, unsigned backup, uint64_t attempt, enum outcome, enum cause,
    struct view reason);

/*
 * A comparison has found a different file, or no file. Enqueue a copy. False: the attempt is not a
 * known comparison. `*path` is valid until the next call, or NULL if the mark is in the catalog.
 */
bool ledger_differs(struct ledger *, unsigned backup, uint64_t attempt, const char **path,
    uint64_t *size);

/*
 * A comparison has found a newer file on the backup, and no change of the path explains the file.
 * End the attempt, and enqueue a comparison that sets the file aside.
 */
void ledger_newer(struct ledger *, unsigned backup, uint64_t attempt);

/* Get the tree to walk and where to continue, or false. One tree per backup at a time. */
bool ledger_walk(struct ledger *, unsigned backup, const char **path, const char **after);
uint64_t ledger_walk_limit(const struct ledger *, unsigned backup); /* maximum entries per page */
/* The number of the current walk. The caller must drop answers for earlier walks. */
uint64_t ledger_walk_number(const struct ledger *, unsigned backup);
/* Report the results of the walk: each entry, then the end of the page. */
void ledger_walk_found(struct ledger *, unsigned backup, const char *path, uint64_t size);
void ledger_walk_paged(struct ledger *, unsigned backup, bool has_more, struct view next);
void ledger_walk_failed(struct ledger *, unsigned backup, enum outcome, enum cause,
    struct view reason);
/*
 * The primary denies access to a path: the walk could not list a directory, or a prune attempt has
 * skipped the path. The path gets a separate mark (a tree mark for a directory) and is retried at
 * growing intervals. The rest of the tree continues. True only for a newly found directory.
 */
bool ledger_walk_closed(struct ledger *, unsigned backup, const char *path, struct view reason);
bool ledger_passed(struct ledger *, unsigned backup, uint64_t attempt, const char *path,
    bool is_directory, struct view reason);

/*
 * Report the last logged change, and the seq up to which the primary has answered all changes.
 * Without this call, the waiters of a tree are never released.
 */
void ledger_primary_is_at(struct ledger *, uint64_t promised_seq, uint64_t answered_seq);

/* The time of the next timed work, in clock_ms(). UINT64_MAX: never. */
uint64_t ledger_due_ms_of(const struct ledger *, unsigned backup);

/* Retry the failed paths at and below `path` now. Returns their number. */
uint64_t ledger_revive(struct ledger *, unsigned backup, const char *path);

/* Attach a waiter to all pending marks of change `seq`. If seq is 0: at and below `path`. */
void ledger_await(struct ledger *, unsigned backup, uint64_t seq, const char *path, struct wait *);

void ledger_state(struct ledger *, unsigned backup, struct ledger_state *);

struct target {
    const char *path;
    uint64_t seq;
    unsigned kind; /* enum change_kind, or LAG_... */
    uint64_t size;
    unsigned failures;
    bool is_sent; /* sent, but not answered yet */
    bool is_quarantined, is_dead;
    const char *reason;
};

/* Get the pending change of exactly this path. False: no pending change is known. */
bool ledger_target(struct ledger *, unsigned backup, const char *path, struct target *);

/* The oldest change that may be pending for a path. */
struct lack {
    uint64_t since_ms; /* clock_ms() at the time of the change; 0: unknown */
    uint64_t seq;      /* 0: unknown */
};

/*
 * Can the path on the backup differ from the primary? False: if the backup has a file at the path,
 * the file is the primary's last acknowledged version, or a later version.
 */
bool ledger_lacks(struct ledger *, unsigned backup, const char *path, struct lack *);
/*
 * True if a change other than this attempt is pending for the path, or if the removal of a parent
 * directory is pending. Then the findings of the attempt are not reliable.
 */
bool ledger_will_change(struct ledger *, unsigned backup, uint64_t attempt, const char *path);
/* Report why the backup's place cannot be opened. An empty reason: the place is available again. */
void ledger_reached(struct ledger *, unsigned backup, struct view reason);
/* True if the breaker is open. */
bool ledger_is_down(const struct ledger *, unsigned backup);
/* Why the backup is down (open breaker or unreachable place). NULL: the backup is up. */
const char *ledger_down_by(const struct ledger *, unsigned backup);

/*
 * List the pending paths at and below `path` that sort after `after`: in order, without duplicates,
 * at most `limit`.
 */
size_t ledger_targets(struct ledger *, unsigned backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct target *), void *context);

/* Write unsaved marks to the catalog, at most `limit` marks. */
enum outcome ledger_save(struct ledger *, size_t limit, struct report *);

#endif
