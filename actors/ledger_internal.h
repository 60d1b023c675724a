#ifndef ACTORS_LEDGER_INTERNAL_H
#define ACTORS_LEDGER_INTERNAL_H

/*
 * The ledger's own: its marks and queues, shared by
 *
 *     ledger.c        what a promise does to the marks
 *     ledger_promise.c  what the journal promises a backup
 *     ledger_rename.c  what a RENAME does to them
 *     ledger_send.c   what is sent next, and how it ended
 *     ledger_breaker.c  whether the backup is to blame for a failure
 *     ledger_rest.c   paths that rest after a failure, until its cause is gone
 *     ledger_walk.c   the walk of a tree
 *     ledger_arrive.c  who waited for a tree, once it was compared
 *     ledger_save.c   the part of a backlog that is in the catalog
 *     ledger_sleep.c  what rests for long, when there is too much of it
 *     ledger_view.c   what operators and waiters see
 *     ledger_moved.c  marks by state; an old copy stays until the new one is there
 *     ledger_fresh.c  what may be lacking of a path
 *     ledger_hold.c   who waits for what, also for the ledger that follows
 */

#include "actors/ledger.h"
#include "actors/wait.h"

#include <uthash.h>
#include <utlist.h>

enum mark_state { QUEUED, RESTING, SENT, WALKING };

/*
 * Added to the kind of a new mark.  REMOVES: a recorded change removed what was there, so
 * the backup may remove what the primary does not have.  COMPARES: no change is pending,
 * so an equal size and time is enough.
 */
enum { REMOVES = 256, COMPARES = 512, KIND_MASK = 255 };

struct mark {
    UT_hash_handle hh;        /* in backup.marks while it is the newest of its path */
    struct mark *prev, *next; /* in backup.queue or .resting */
    uint64_t seq;             /* the newest change it stands for */
    uint64_t first_seq;       /* and the oldest */
    uint64_t dropped_seq;     /* the newest change that it took over from below it */
    uint64_t size, mtime_ns;
    uint64_t since_ms;   /* clock_ms() when the backup began to lack it */
    uint64_t due_ms;     /* RESTING: until then */
    uint64_t attempt;    /* SENT: as this one */
    uint64_t suspect_in; /* it failed since that success of the backup, counted from 1 */
    struct body *body;
    char *to;       /* RENAME */
    char *after;    /* LAG_TREE: where its comparison goes on, or NULL */
    char *reason;   /* of the last failure */
    char *moved_to; /* what was here is to be there first; or NULL */
    bool is_held;   /* RESTING: for that */
    struct wait_link *links;
    uint32_t detached_at; /* the first of backup.renames behind it */
    uint32_t mode;
    uint16_t rounds; /* that failed */
    uint16_t tries;  /* of this round */
    uint8_t kind;    /* enum change_kind, or LAG_... */
    uint8_t state;   /* enum mark_state */
    uint8_t cause;   /* enum cause: of the last failure */
    bool is_barrier; /* the mark it replaced is under way */
    bool removes;    /* see REMOVES */
    bool compares;   /* see COMPARES */
    bool is_exact;   /* stands for the changes of its path up to seq, and for nothing else */
    bool is_newest;  /* found by its path */
    /*
     * Replaced one of a whole tree that is under way: a restart owes both.  RENAME:
     * goes where one of a tree was owed, and that is owed again if this fails.
     */
    bool covers_tree;
    bool is_file;     /* RENAME: of a file */
    bool is_detached; /* a RENAME behind it takes its path elsewhere */
    bool is_disowned; /* if it fails, so be it: what it made is to go anyway */
    bool is_saved;    /* has a row in the catalog */
    bool is_dirty;    /* which is not what it should be */
    bool is_quarantined, is_dead;
    bool is_probe; /* of its cause: the others that failed for it wait for this one */
    bool was_quarantined, was_dead; /* before that */
    char path[];
};

struct sent {
    UT_hash_handle hh; /* by attempt */
    uint64_t attempt;
    struct mark *mark; /* NULL: the walk it was for was given up */
    bool is_probe;
    bool prunes_tree;  /* a LAG_PRUNE in front of a walk */
    bool is_overtaken; /* see ledger_overtaken() */
};

struct moved {
    char *from, *to;
};

/* A comparison of the whole primary: first all files are counted, then each is compared. */
struct filling {
    bool is_on, is_counting;
    uint64_t total, total_bytes, seen, copied;
};

struct arrival;

struct backup {
    uint32_t id;
    char *name;
    struct mark *marks; /* the newest of each path */
    struct mark *queue, *resting;
    struct sent *sent;
    uint64_t last_barrier; /* the attempt */
    struct mark *walking;  /* the tree being walked, or NULL */
    uint64_t walk_number;
    char *walk_after;
    bool walk_asked, walk_done, walk_failed, walk_pruned;
    struct filling filling;
    bool is_cache;
    bool root_found; /* the walk found something at its beginning */
    uint64_t root_size;
    struct moved *renames; /* since the oldest mark that is detached */
    size_t rename_count, rename_room;
    uint64_t detached;            /* marks */
    bool has_held;                /* some that rest are held back, or were */
    struct wait_link *idle_links; /* pass on to an arrival when memory has all that is lacking */
    struct arrival *arrivals;     /* trees that were compared, for those who waited for them */

    uint64_t count, bytes;           /* of marks in memory */
    uint64_t queued;                 /* in queue */
    uint64_t body_bytes;             /* held in memory by bodies */
    bool has_rows;                   /* there may be some that are not in memory */
    uint64_t spilled, spilled_bytes; /* those that are not in memory, to be told */
    uint64_t rest_due_ms;            /* the earliest of resting, or earlier */
    char *loaded_path;               /* and this one, of that seq */
    uint64_t loaded_seq;             /* rows up to here were loaded */

    bool has_sleepers;     /* rows that rest, with no mark in memory; actors/ledger_sleep.c */
    bool is_waking;        /* all rows are looked at, from the first one on */
    uint64_t sleep_due_ms; /* the earliest of them, or earlier */
    uint64_t looked_ms;    /* when all had been seen */
    uint64_t slept_seq;    /* the newest change of them, or newer */
    uint64_t sleepers[2];  /* so many of the spilled, or fewer: quarantined, dead */
    uint64_t seen_due_ms;  /* as above, of those seen this time */
    uint64_t seen_sleepers[2];
    char *woken; /* an operator wants all in it to be tried now, or NULL */

    bool is_open;      /* the breaker: nothing but probes */
    unsigned in_a_row; /* failures since the last success */
    unsigned openings; /* failed probes since the last success */
    uint64_t probe_due_ms;
    uint64_t
        no_space_bytes; /* files of this size found no space, larger ones rest untried; 0: none */
    uint64_t cause_due_ms; /* when causes are probed; 0: nothing has failed yet */
    unsigned cause_probes; /* since the last one that succeeded */
    uint64_t successes;
    uint64_t suspects; /* paths that failed since the last one */
    char *reason;      /* of the last failure, until a success */
    char *shut_by;     /* why its place cannot be opened, or NULL */

    uint64_t quarantined, dead;
    uint64_t promised, applied, superseded; /* marks, in memory or not; actors/ledger.h */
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
/* Into the list that its kind and state ask for; and out of it. */
void ledger_enqueue(struct backup *, struct mark *, bool in_front);
void ledger_unlist(struct backup *, struct mark *);
/* No longer in any list: take it out of the books and free it.  Who calls counts how it ended. */
void ledger_forget(struct ledger *, struct backup *, struct mark *);
void ledger_drop_body(struct backup *, struct mark *);
void ledger_unindex(struct backup *, struct mark *);

/* Set or replace the mark of a path; NULL if it went to the catalog. */
struct mark *ledger_mark(struct ledger *, struct backup *, const struct promise *, unsigned kind);
/* The same by state, whatever seq the mark there has. */
struct mark *ledger_mark_state(struct ledger *, struct backup *, const char *path, uint64_t seq,
    unsigned kind, uint64_t size);
/* The same of a path that a RENAME has left. */
struct mark *ledger_mark_left(struct ledger *, struct backup *, const char *path, uint64_t seq,
    unsigned kind, const char *to);
/* Put the mark to rest, if what was at its path is not yet where it is to be. */
bool ledger_hold_back(struct ledger *, struct backup *, struct mark *);
/* Queue again one of those for which that is over; false: there is none. */
bool ledger_let_go(struct ledger *, struct backup *);
/* Where the renames behind a detached mark have taken a path of its; free() it. */
char *ledger_by_now(const struct backup *, const struct mark *, const char *path);
/*
 * Marks below (or at, too) a path that a later change removes or replaces: what
 * they stood for is superseded; who waited for them waits for `heir`, and who will
 * ask for one of them, up to `newest_seq`.  Returns how many there were.
 */
uint64_t ledger_drop_below(struct ledger *, struct backup *, const char *path, bool at_too,
    struct wait_link **heir, uint64_t *newest_seq);
/* The wait, if any, goes with the mark; if the catalog has that, with all that it had there. */
void ledger_hold(struct ledger *, struct backup *, struct mark *, struct wait *);
void ledger_hold_all(struct ledger *, struct backup *, struct mark *, const struct wait_link *);
/* And with all that is owed at and below the path. */
void ledger_hold_below(struct ledger *, struct backup *, const char *path, struct wait *);
void ledger_rename(struct ledger *, struct backup *, const struct promise *, struct wait *);
void ledger_rename_by_state(struct ledger *, struct backup *, const struct promise *,
    struct wait *);
/* As it is to be said when nobody knows what arrived. */
unsigned ledger_by_state(unsigned kind);
bool ledger_takes(unsigned kind);          /* something away, by a client's change */
bool ledger_brings_content(unsigned kind); /* a client's, by this change */
/* REMOVES and COMPARES, as a mark has them. */
unsigned ledger_flags(const struct mark *);

/* Every live mark, once. */
void ledger_each_mark(struct backup *, void (*each)(void *context, struct mark *), void *context);
/* The mark of a path, also if it is in the catalog only; or NULL. */
struct mark *ledger_recall(struct ledger *, struct backup *, const char *path);

/* So long after that many failures; with some jitter. */
uint64_t ledger_backoff_ms(struct ledger *, unsigned doublings, uint64_t most);
void ledger_set_reason(char **place, struct view reason);
void ledger_note_success(struct backup *);
/* True if the backup, not the path, is to blame. */
bool ledger_note_failure(struct ledger *, struct backup *, const struct sent *, enum outcome,
    enum cause, struct view reason);
/* The breaker is open: when the first of the queue may be the probe, in clock_ms(). */
uint64_t ledger_probe_ms(const struct backup *);
/* And which one it is then; NULL: nothing is queued. */
struct mark *ledger_probe(struct backup *);

/* The path, not the backup, is to blame: others may do better. */
bool ledger_blames_path(const struct mark *, enum outcome, enum cause);
/* After a failure, in no list: the mark rests, and as long as the failure asks for. */
void ledger_rest_until(struct backup *, struct mark *, uint64_t due_ms);
void ledger_rest(struct ledger *, struct backup *, struct mark *, enum outcome, enum cause);
/* What the first of the queue needs is known not to be there: they rest, too. */
void ledger_pass_over(struct ledger *, struct backup *);
/* One path of each cause is due, if it is time; and when that is, in clock_ms(), or UINT64_MAX. */
void ledger_probe_causes(struct ledger *, struct backup *);
uint64_t ledger_cause_ms(const struct backup *);
/* Nothing is queued or sent but such probes; how many, of quarantined paths and of dead ones. */
bool ledger_only_probes(const struct backup *, uint64_t counts[2]);
/* The backup has done what the mark says: if others rest for the same cause, they are due. */
void ledger_end_cause(struct ledger *, struct backup *, const struct mark *);

/* No more marks go to memory.  If marks can be put to sleep for that, they are: none that rests stays good. */
bool ledger_is_full(struct ledger *, struct backup *);
void ledger_spill(struct ledger *, struct backup *, const struct promise *, unsigned kind);
/* So many fewer are in the catalog only; says how many of them had been counted there. */
uint64_t ledger_unspill(struct backup *, uint64_t rows, uint64_t bytes);
/* There is something to be loaded, and room for it. */
bool ledger_may_load(const struct ledger *, const struct backup *);
void ledger_load(struct ledger *, struct backup *);
enum outcome ledger_save_mark(struct ledger *, struct backup *, struct mark *, struct report *);
void ledger_unsave(struct ledger *, struct backup *, struct mark *);

/* Put to sleep what rests for long; false: there is none. */
bool ledger_make_room(struct ledger *, struct backup *);
/* The mark of a path, also if it sleeps; or NULL. */
struct mark *ledger_known(struct ledger *, struct backup *, const char *path);
void ledger_see_all(struct backup *);
/* When the time of one comes, in clock_ms(); UINT64_MAX: never. */
uint64_t ledger_wake_ms(const struct ledger *, const struct backup *);
/* All at and below the path, whatever their time; says of how many that is known. */
uint64_t ledger_wake_all(struct ledger *, struct backup *, const char *path);
/* The row that is seen stays in the catalog until then. */
bool ledger_sleeps_on(struct backup *, const struct catalog_lag *, uint64_t due_ms);
void ledger_seen_all(struct backup *);
/* There are no more than spilled ones. */
void ledger_count_sleepers(struct backup *);
bool ledger_has_sleepers_in(struct ledger *, struct backup *, const char *path);
/* One may stand for this change; or, if that is 0, for one at or below the path. */
bool ledger_sleeps(struct ledger *, struct backup *, uint64_t seq, const char *path);

/* A comparison lets other trees pass: it goes on where it was.  False: not now. */
bool ledger_suspend_walk(struct backup *);
/* The tree goes back among those to be walked, from its beginning. */
void ledger_cancel_walk(struct backup *);
/* Forget it if it is walked and pruned; put it to rest if either failed. */
void ledger_finish_walk(struct ledger *, struct backup *);
void ledger_rest_tree(struct backup *);
/* Was done by state; who waited for a tree waits for all that was seen there. */
void ledger_arrived(struct backup *, const char *path, struct wait_link **);
/* Something that was promised since may have been seen at, above or below the path. */
bool ledger_has_arrivals(const struct backup *, const char *path);
/* What it does is decided when it is done, not when it was promised. */
bool ledger_reads_primary(const struct mark *);
/*
 * Stands for the changes of its path alone, from first_seq on.  Others took over from
 * marks that nobody has any more, or were made by a start.
 */
bool ledger_is_of_path(const struct mark *);
void ledger_await_arrivals(struct ledger *, struct backup *, struct wait *);
void ledger_forget_arrivals(struct ledger *, struct backup *);
unsigned ledger_index(const struct ledger *, const struct backup *);

#endif
