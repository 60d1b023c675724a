#ifndef ACTORS_LEDGER_H
#define ACTORS_LEDGER_H

/*
 * ledger - what each backup still lacks, and what to send it next.
 *
 * For each backup the ledger keeps at most one mark per path: "make this path
 * equal to version seq or a later one".  A newer change of a path replaces its
 * mark; so a backlog costs by distinct paths, not by writes.  Marks are sent
 * in the order of the journal, many at a time; what must not overlap is sent
 * as a barrier.
 *
 *     promise ──▶ queued ──next──▶ sent ──ended done──▶ gone
 *                   ▲                │
 *                   └── rested ── resting ◀── ended retry|refused
 *
 * A mark that was never sent says what happened: PUT these bytes, RENAME that
 * tree.  Once it failed, or was kept over a restart, nobody knows whether it
 * arrived, nor what came behind it; then it says what shall be, by state, which
 * may be done at any time and any number of times:
 *
 *     LAG_PATH    make the path as it is on the primary by then
 *     LAG_PRUNE   remove at and below the path what the primary has not
 *     LAG_TREE    both, for the path and all below it: prune, then walk
 *
 * Nothing that the primary has is ever removed on the way: a backup that
 * acknowledged a file keeps it.  Nor is anything removed that no recorded change removed: a
 * comparison (ledger_resync) only copies, and what the primary does not have is held.
 *
 * At most `window_items` marks of a backup are in memory; the rest of its
 * backlog is in the catalog and is loaded as the queue empties.
 *
 * Failures: a path that fails rests, longer each time.  One path of each cause
 * is tried again after each (growing, jittered) wait; when it succeeds, all that
 * failed for the same cause are due.  A backup where everything fails has its
 * breaker opened: nothing is sent but one probe, and no path is blamed for it.
 *
 * Counters: a mark is promised when it is made or renewed, and ends as exactly
 * one of applied and superseded (by a newer one of its path, by a tree that
 * went, by what is owed in its place by state).  At any time
 *
 *     promised = applied + superseded + pending
 *
 * where pending includes what is dead or quarantined.  A change is one mark,
 * but for a RENAME by state, which is two, and a tree, which gets one for each
 * path in it.  What policies keep from a backup is not in here.
 */

#include "actors/catalog.h"
#include "backends/backend.h"
#include "transport/body.h"

#include <stdint.h>

struct ledger;

struct ledger_args {
    struct catalog *catalog;
    uint64_t window_items, window_bytes, in_flight;
    uint64_t retry_interval_ms, backoff_base_ms, retries_per_round, quarantine_after;
    uint64_t breaker_max_ms, quarantine_ms;
    uint64_t first_attempt; /* attempts count up from here; higher than in any run before */
    uint64_t seed;          /* of the jitter */
};

/* Something that waits for backups; see actors/wait.h. */
struct wait;

/* A change that the primary has. */
struct promise {
    uint64_t seq;
    enum change_kind kind;
    const char *path, *to;
    const char *left_for; /* what was at the path is there by now; or NULL */
    bool is_directory;    /* RENAME: of a directory */
    uint32_t mode;
    uint64_t size, mtime_ns;
    const struct body *body; /* the whole file, or NULL: it is fetched when it is sent */
    bool is_excluded;        /* ledger_compare: a policy may keep the new content from the backup */
};

/* What to send: good until the next call. */
struct order {
    uint64_t attempt, seq;
    unsigned kind; /* enum change_kind, LAG_PATH or LAG_PRUNE */
    const char *path, *to;
    uint32_t mode;
    uint64_t size, mtime_ns;
    bool is_barrier;
    bool removes;            /* a recorded change removed what the primary does not have there */
    bool compares;           /* no change is pending: an equal copy is left as it is */
    bool is_awaited;         /* by somebody who has no answer yet */
    const struct body *body; /* of a PUT, or NULL: it is fetched, or empty */
};

struct ledger_state {
    const char *state; /* idle, filling, syncing, behind, stalled, down */
    uint64_t pending, pending_bytes;
    uint64_t lag_ms;
    const char *oldest_path; /* or NULL */
    const char *reason;      /* of the last failure while it matters, or "" */
    uint64_t quarantined, dead;
    uint64_t promised, applied, superseded; /* see "Counters" above */
    uint64_t failures;
    uint64_t probe_ms;
    uint64_t older;         /* filling: files that were there before, once counted */
    uint64_t held, missing; /* files that the primary does not have */
};

struct ledger *ledger_new(const struct ledger_args *);
void ledger_free(struct ledger **);

/*
 * Add a backup, with what the catalog says it lacks.  Its index is the number
 * of those added before.
 */
unsigned ledger_add(struct ledger *, uint32_t id, const char *name);

/* This backup is a cache, which keeps nothing over a restart: old copies need not wait for new ones. */
void ledger_is_cache(struct ledger *, unsigned backup);

/* `wait` may be NULL; if not, it hears when the backup has this or a later version. */
void ledger_promise(struct ledger *, unsigned backup, const struct promise *, struct wait *);

/* What recovery reads again from the journal: the same, but nothing is known to have arrived. */
void ledger_promise_again(struct ledger *, unsigned backup, const struct promise *);
/*
 * What it names is made as it is on the primary by then: because the primary
 * refused it and nobody knows what that left, or because the backup's policies
 * have a word in it.  `wait` may be NULL.
 */
void ledger_compare(struct ledger *, unsigned backup, const struct promise *, struct wait *);
/* Recovery: the backup had applied seq, so no mark up to it remains at path. */
void ledger_was_applied(struct ledger *, unsigned backup, const char *path, uint64_t seq);

/* An operator has this removed, though no change did. */
void ledger_prune(struct ledger *, unsigned backup, const char *path, uint64_t seq);

/* Compare the whole tree with the primary's: copy what differs, and remove nothing. */
void ledger_resync(struct ledger *, unsigned backup, const char *path, uint64_t seq);

/* The next change to send now; false: none. */
bool ledger_next(struct ledger *, unsigned backup, struct order *);

/*
 * Would an end for this cause be a failure of the backup?  It is none if what was
 * to be copied has gone on meanwhile: what is there by now is sent.
 */
bool ledger_is_fault(const struct ledger *, unsigned backup, uint64_t attempt, enum cause);

/*
 * The attempt has found no file on the primary, because a later change has removed the file.  The
 * backup still has an old version, so the attempt acknowledges no write.
 */
void ledger_overtaken(struct ledger *, unsigned backup, uint64_t attempt);

/*
 * How it ended.  Gives back the seq that the journal may note as applied; 0 if
 * there is none, as for a mark that a failed RENAME or a walk has left.
 */
uint64_t ledger_ended(struct ledger *, unsigned backup, uint64_t attempt, enum outcome, enum cause,
    struct view reason);

/*
 * A comparison has found another file, or none: it is copied.  False: nothing of the kind is known.
 * The path is good until the next call; NULL: the catalog has it.
 */
bool ledger_differs(struct ledger *, unsigned backup, uint64_t attempt, const char **path,
    uint64_t *size);

/* A tree to be walked: its path and where to go on, or false.  One at a time per backup. */
bool ledger_walk(struct ledger *, unsigned backup, const char **path, const char **after);
uint64_t ledger_walk_limit(const struct ledger *, unsigned backup); /* places wanted at most */
/* Which walk that is; answers to earlier ones are to be dropped. */
uint64_t ledger_walk_number(const struct ledger *, unsigned backup);
/* What the walk found: each place, then the end of the page. */
void ledger_walk_found(struct ledger *, unsigned backup, const char *path, uint64_t size);
void ledger_walk_paged(struct ledger *, unsigned backup, bool has_more, struct view next);
void ledger_walk_failed(struct ledger *, unsigned backup, enum outcome, enum cause,
    struct view reason);
/*
 * Nobody may look there on the primary: a directory that the walk could not list, or what an
 * attempt to prune has passed over.  It is owed apart, a directory with all below it, and tried
 * ever more seldom, while the rest of the tree goes on.  False if it was known.
 */
bool ledger_walk_closed(struct ledger *, unsigned backup, const char *path, struct view reason);
bool ledger_passed(struct ledger *, unsigned backup, uint64_t attempt, const char *path,
    bool is_directory, struct view reason);

/*
 * The last change that was promised; and the primary has answered it or, if not
 * all, those up to another one.  Who waits for a tree hears nothing without this.
 */
void ledger_primary_is_at(struct ledger *, uint64_t promised_seq, uint64_t answered_seq);

/* When something will be due by itself, in clock_ms(); UINT64_MAX: never. */
uint64_t ledger_due_ms(const struct ledger *);

/* Failed paths at and below `path` may be tried now; returns how many. */
uint64_t ledger_revive(struct ledger *, unsigned backup, const char *path);

/* Attach a wait to all that a backup lacks of seq (or, if 0, at and below path). */
void ledger_await(struct ledger *, unsigned backup, uint64_t seq, const char *path, struct wait *);

/*
 * For the ledger that follows this one: each path that a wait hangs on, or "" if it
 * waits for what is in the catalog; and there, the wait hangs on what is owed of it.
 */
void ledger_each_hold(struct ledger *, unsigned backup,
    void (*each)(void *context, struct wait *, const char *path), void *context);
void ledger_hold_again(struct ledger *, unsigned backup, struct wait *, const char *path);

void ledger_state(struct ledger *, unsigned backup, struct ledger_state *);

struct target {
    const char *path;
    uint64_t seq;
    unsigned kind; /* enum change_kind, or LAG_... */
    uint64_t size;
    unsigned failures;
    bool is_sent; /* and has no answer yet */
    bool is_quarantined, is_dead;
    const char *reason;
};

/* What the backup lacks of just this path; false: nothing that is known of. */
bool ledger_target(struct ledger *, unsigned backup, const char *path, struct target *);

/* What may be lacking of a path: its oldest change. */
struct lack {
    uint64_t since_ms; /* clock_ms() when that came; 0: nobody knows */
    uint64_t seq;      /* 0: nobody knows */
};

/*
 * May the backup have the path otherwise than the primary has it?  False: if it
 * has a file there, it is the primary's, as that was answered last or later.
 */
bool ledger_lacks(struct ledger *, unsigned backup, const char *path, struct lack *);
/*
 * Another change of the path than this attempt, or one that takes a directory above it away, is still
 * pending there: what the attempt has seen says nothing.
 */
bool ledger_will_change(struct ledger *, unsigned backup, uint64_t attempt, const char *path);
/* Its place cannot be opened, and why; or, if that is empty, it can again. */
void ledger_reached(struct ledger *, unsigned backup, struct view reason);
/* Its breaker is open. */
bool ledger_is_down(const struct ledger *, unsigned backup);
/* Why it is down, for either reason; NULL: it is not. */
const char *ledger_down_by(const struct ledger *, unsigned backup);

/* What it lacks at and below path, with path > after: each path once, in their order, at most limit. */
size_t ledger_targets(struct ledger *, unsigned backup, const char *path, const char *after,
    size_t limit, void (*each)(void *context, const struct target *), void *context);

/* Write to the catalog what is not there yet; all of it, or at most so many marks. */
enum outcome ledger_save(struct ledger *, size_t limit, struct report *);

#endif
