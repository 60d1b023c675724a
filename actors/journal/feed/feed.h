#ifndef ACTORS_JOURNAL_FEED_FEED_H
#define ACTORS_JOURNAL_FEED_FEED_H
/*
 * feed - the journal's side of a backup: rows go out, and the cursor comes back.
 *
 *     places.c     ASSIGN and FOLLOW: which place follows, and from which cursor
 *     offers.c     OFFER: rows in turn, and rows that may go first
 *     progress.c   PROGRESS: the cursor and the failed paths
 *     pending.c    what follows from these two: is a path pending, and how many are
 *     waits.c      clients that wait until a path is not pending
 *     reads.c      backups that may answer a read
 *     pins.c       old content that a backup needs for its next whole point
 *
 * The journal remembers only the last report. It repeats no row by itself, and has no timer for a
 * backup (actors/backup/backup.h).
 */
#include "actors/backup/backup.h"
#include "actors/catalog/catalog.h"
#include "actors/journal/findings/findings.h"
#include "base/names/uri.h"

#include <uthash.h>

struct journal;
struct op;
struct step;

#define LINEAGE "lineage" /* a number in the catalog: part of every series */

enum { AHEAD_MAX = 32768 }; /* applied rows after the cursor that the journal remembers */

/* A row of this session, until its result has come and the cursor has passed. */
struct offer {
    UT_hash_handle hh;
    uint64_t position;
    uint64_t unanswered, bytes;
    bool is_in_turn, is_applied;
    bool counts; /* in the status */
};

enum { SUSPECTS_MAX = 1024 }; /* further findings wait */

/* A path whose copy must be read, because the copy may be damaged. */
struct suspect {
    UT_hash_handle hh;
    uint64_t position; /* of its row */
    bool is_offered;
    char path[];
};

/* The catalog keeps these numbers for each place. */
struct standing {
    uint64_t series;                                /* of the following numbers */
    uint64_t since;                                 /* as in SEGMENT */
    uint64_t cursor, saved, complete, complete_seq; /* as in PROGRESS */
    uint64_t whole_seq, whole_ns;    /* the same, but the time goes on while no change follows */
    uint64_t listed;                 /* the series in which the extra files were reported */
    uint64_t seen_s;                 /* the last time with an open place */
    uint64_t older_seq, older_files; /* "history": false leaves out rows before this change */
    uint64_t failed;     /* paths at the last checkpoint; a standby gets only this number */
    uint64_t promoted_s; /* the marker of the place has at least this number */
    uint64_t excludes;   /* policies_digest() of the rules under which the place got its rows */
};

struct file_count {
    uint64_t count;
    char example[URI_BYTES_MAX + 1];
};

struct backlog {
    uint64_t rows, bytes, faults, quarantined, dead;
    struct file_count unprotected, moved; /* as in struct backup_facts */
    bool blocks_writes;                   /* the same */
    bool hides_change; /* the oldest row has replaced a change that the backup never got */
    uint64_t oldest_ns;
    char oldest[PATH_BYTES_MAX + 1], reason[REPORT_TEXT_BYTES];
    uint64_t valid_ms; /* a long count is used again until then */
    uint64_t balance;  /* changes minus applied rows, when `rows` was right */
};

/* One opening of the place. */
struct feed_session {
    uint64_t number;               /* 0: the place is closed */
    bool is_open;                  /* the first cursor has come */
    bool has_newer;                /* as in PROGRESS */
    bool knows_disk, shares_disk;  /* with the primary */
    bool has_batch;                /* an OFFERED must follow */
    uint64_t offered, offered_seq; /* as in the last OFFERED */
    struct offer *offers;
    uint64_t in_turn, out_of_turn, bytes; /* without a result */
    uint64_t checks;                      /* offered suspects */
    uint64_t pinned;                      /* the rows up to this position; 0: none */
    struct bytes pins;                    /* their paths, each with a NUL */
};

enum { LIMIT_IS_PAUSED, LIMIT_BYTES, LIMIT_TIMED_BYTES, LIMIT_FROM, LIMIT_TO, LIMIT_NUMBERS };

struct feed {
    uint64_t assignment; /* the first session of the last ASSIGN */
    struct feed_session session;
    struct standing standing;
    uint64_t failed; /* paths in the catalog */
    struct suspect *suspects;
    uint64_t behind_ms; /* the backup had all rows until this clock_ms(); 0: unknown */
    uint64_t heard_ms, probe_ms;
    char address[48];                     /* as in LAG */
    uint64_t keep_days, versions_bytes;   /* as in PROGRESS */
    bool is_unheard;                      /* since the ASSIGN: the place may have another cursor */
    struct report down;                   /* an empty text: the backup has reported no fault */
    uint64_t limits[LIMIT_NUMBERS], rate; /* limits.c; the rate of the last TUNE */
    struct backlog backlog;
    struct scanning scanning;
    struct {
        uint64_t changes, applied, bytes, superseded, excluded, failures, older;
    } counts;
    struct {
        uint64_t untold, quiet_ms, quiet_until_ms, down_ms, up_position, applied;
    } log;
};

/* places.c */
enum outcome feed_name(struct journal *, unsigned backup, struct report *); /* sets the id */
/* At the end of a recovery, and at a reload. The caller commits, and then calls feed_assign(). */
enum outcome feed_load(struct journal *, unsigned backup, struct report *);
enum outcome feeds_retire_others(struct journal *, struct report *);
void feeds_compare_all(struct catalog *);       /* no cursor in any place is valid any longer */
uint64_t feeds_lowest_cursor(struct journal *); /* in the catalog; new backups do not count */
void feeds_save(struct journal *);              /* before a checkpoint commits */
void feed_assign(struct journal *, unsigned backup);
void feed_end_session(struct journal *, unsigned backup);
void feed_fini(struct feed *);
void feed_post(struct journal *, unsigned backup, struct message,
    struct body *take); /* sets `backup` */
/* The index of the sender of a message. False: an earlier ASSIGN, or a removed backup. */
bool feed_find(const struct journal *, uint64_t serial, uint64_t session, unsigned *backup);
void on_follow(void *, struct envelope *);
void on_worker_connected(void *, struct envelope *);

/* offers.c */
struct offer *feed_offer_at(const struct feed *, uint64_t position); /* or NULL */
bool feed_excludes(const struct journal *, unsigned backup, const struct catalog_row *);
void feed_pack_item(const struct journal *, unsigned backup, const struct catalog_row *,
    struct bytes *);
/* Offer a row out of turn. `op` may have the content, or is NULL. False: the row must wait. */
bool feed_offer_now(struct journal *, unsigned backup, const struct catalog_row *,
    const struct op *, bool is_awaited);
/* Offer the change, whose rows follow the position, to the standbys that are in step. */
void feeds_offer_change(struct journal *, const struct op *, uint64_t position);
void feed_check(struct journal *, unsigned backup,
    const char *path); /* the backup reads its copy */
void feed_suspect(struct journal *, unsigned backup,
    const char *path);             /* the same, unless pending */
void feeds_work(struct journal *); /* at the end of each turn */
void on_resend(void *, struct envelope *);

/* pins.c */
uint64_t feed_whole_age_ms(struct journal *, unsigned backup); /* as in LAG */
bool pins_begin(struct journal *,
    unsigned backup); /* at the end of the catalog. True: a new moment is pinned */
void pins_keep(struct journal *, struct step *); /* before a client's change */
void pins_review(struct journal *, unsigned backup);
void pins_end(struct journal *, unsigned backup);

/* progress.c */
void feed_note_filled(struct journal *, unsigned backup);
void feed_log_state(struct journal *, unsigned backup);
void on_progress(void *, struct envelope *);
void feed_log_failure(struct journal *, unsigned backup, enum outcome, struct view reason);

/* pending.c */
bool feed_lacks(struct journal *, unsigned backup, const struct catalog_row *);
bool feed_is_pending(struct journal *, unsigned backup, const char *path);
bool feed_is_filling(const struct journal *, unsigned backup);
bool feed_is_idle(struct journal *, unsigned backup);
bool feed_is_promoted(const struct journal *, unsigned backup);       /* for another server */
enum outcome feeds_check_promoted(struct journal *, struct report *); /* REFUSED: take no change */
const char *feed_down_by(struct journal *, unsigned backup); /* NULL: the backup is not down */
bool feed_counts(const struct journal *, unsigned backup, const struct catalog_row *);
const struct backlog *feed_backlog(struct journal *, unsigned backup);

/* away.c */
void away_note_seen(struct journal *, unsigned backup, bool is_leaving);
bool away_is_absent(struct journal *, unsigned backup); /* and has away_days */
bool away_is_overdue(const struct journal *, unsigned backup);
/* Writes and returns "away since DATE, due back by DATE". */
const char *away_describe(const struct journal *, unsigned backup, struct report *);

/* waits.c */
/* The primary has applied the change, whose rows follow the position. Offer them, and answer. */
void waits_begin(struct journal *, const struct op *, uint64_t position);
void waits_note_applied(struct journal *, unsigned backup, const char *path, uint64_t position);
void waits_note_moved(struct journal *,
    const char *path); /* a failed row is replaced by a rename */
void waits_review(struct journal *, unsigned backup);
uint64_t waits_answer(struct journal *); /* returns the next deadline */
void waits_renumber(struct journal *);   /* after a reload */
void waits_free(struct journal *);
void on_await(void *, struct envelope *);
void on_give_up(void *, struct envelope *);

/* reads.c */
void on_route(void *, struct envelope *);
void on_bad_copy(void *, struct envelope *);
/* The backups to ask for a damaged file. With a hash, every backup may have a copy. */
size_t reads_for_damage(struct journal *, const char *path, bool has_hash, uint64_t serials[]);

#endif
