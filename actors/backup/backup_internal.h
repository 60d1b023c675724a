#ifndef ACTORS_BACKUP_BACKUP_INTERNAL_H
#define ACTORS_BACKUP_BACKUP_INTERNAL_H
/*
 * backup_internal - the state of a backup, shared by
 *
 *     backup.c          the actor: a session begins and ends
 *     claim.c           the marker: is this place ours?
 *     presence.c        has the disk of a paused backup left, or returned?
 *     kit.c             stores the recovery kit
 *     jobs.c            the rows under way, and their order
 *     rounds.c          segment, flush, PROGRESS
 *     inspect.c         learns what lies at the path of a row
 *     apply.c           makes one path equal to its row
 *     decide.c          destroy, keep or set aside? Pure functions, without this state
 *     content.c         verifies, reuses and writes files
 *     transfer/         content from the server. A standby uses this part, too
 *     moved.c           content that a renamed file still needs
 *     recovery_point.c  recovery points
 *     history/          earlier rows and content, until they expire
 *     retries.c         failed paths
 *     redirect/         the content of redirected files
 *     tasks.c           prunes
 *     backup_scan.c     compares the place with the manifest
 *     access.c          reads and listings for the server
 */
#include "actors/backup/backup.h"
#include "actors/backup/decide.h"
#include "actors/backup/history/history.h"
#include "actors/backup/history/thinning.h"
#include "actors/backup/manifest.h"
#include "actors/backup/presence.h"
#include "actors/backup/redirect/target.h"
#include "actors/backup/transfer/transfer.h"
#include "backends/place/lifecycle_watch.h"
#include "backends/place/ownership.h"
#include "backends/place/prefixes.h"
#include "backends/place/verification.h"
#include "base/memory.h"
#include "base/path_locks.h"

#include <assert.h>
#include <stdlib.h>
#include <uthash.h>
#include <utlist.h>

/* How far the backup has read the catalog. */
struct read_position {
    uint64_t position;
    struct {
        uint64_t position, seq, at_ms;
    } complete; /* as in PROGRESS */
};

enum job_state {
    JOB_OFFERED,
    JOB_UNANNOUNCED,
    JOB_ANNOUNCED,
    JOB_LOCKING,
    JOB_READY,
    JOB_RUNNING,
    JOB_ENDED,
    JOB_SEALED
};

/* What a bucket has said about the object of a job's last change. */
struct written {
    uint64_t etag;
    struct version_id version_id;
};

/* One OFFER or TASK, until the PROGRESS with its RESULT. */
struct job {
    struct path_lock lock; /* must be first: on_granted() casts the lock back to its job */
    struct backup *backup;
    enum job_state state;
    struct job *older, *newer;  /* in jobs.all */
    struct job *prev, *next;    /* in the list of its state */
    UT_hash_handle hh;          /* in jobs.by_path */
    struct item item;           /* the row; at the end also the copy */
    struct item old;            /* what the manifest had for the path when the job began */
    struct message_offer offer; /* only its flags and numbers are valid */
    struct message_task task;   /* only the kind */
    struct row_facts facts;     /* points to the fields above */
    enum outcome (*run)(struct job *, struct report *);
    struct body body;
    struct read_position floor; /* the cursor stays here until the job is durable */
    uint64_t reserved;          /* the memory that the job may use, in bytes */
    struct fiber *fiber;
    struct job *real; /* of a stand-in: the job that waits for it; else NULL */
    struct {
        const char *path; /* we use this file, so no other job may change it; or NULL */
        bool is_awaited;  /* another job waits to change it */
    } source;
    bool is_replacing;    /* the old file at the path may go at any moment */
    bool is_verifying;    /* the verifier reads a file for this job */
    bool is_repair;       /* the old file does not become a kept version */
    bool assumes_no_file; /* only the index says that the path is free */
    bool has_succession;  /* record_succession() has run, so the history has the old row */
    struct bytes prior;   /* for the intake log: the item of the old content, and the content */
    char *content_path;   /* owns the bytes of item.row.content_path; or NULL */
    bool is_woken;
    struct written written;
    struct message_result result;
};

/* The jobs for large files of a similar size. */
struct size_class {
    struct job *ready;
    uint64_t reserved; /* by the running jobs */
};

enum { SIZE_CLASSES = 10 };

struct jobs {
    struct job *all;     /* in the order of arrival */
    struct job *by_path; /* the newest row of each path, from its announcement to its end */
    struct job *offered, *unannounced, *announced, *locking, *small, *running, *ended, *sealed;
    struct size_class large[SIZE_CLASSES];
    struct partials partials;
    struct target target; /* the redirected content of these rows */
    struct path_locks *locks;
    struct fibers fibers;
    size_t running_count, source_count;
    uint64_t reserved;
    struct read_position read; /* as the last OFFERED has reported it */
    bool has_all;              /* that OFFERED has reached the end of the catalog */
    char *clear_parent;        /* a cache: no file is in the way of this directory; or NULL */
};

struct rounds {
    struct fibers fibers;          /* one at a time: the opening, or a round */
    uint64_t sealed, flushed;      /* how many rounds have begun their flush, and have ended it */
    uint64_t placed;               /* the round whose flush covers the newest file */
    uint64_t emptied;              /* likewise for the last file that has moved to its prior */
    uint64_t waiting;              /* requests for the next round */
    uint64_t wanted_ms, latest_ms; /* the time of the last request; the round's deadline */
    uint64_t written_ms, reported_ms, offered_ms;
    uint64_t announced_ms, pace_ms; /* the last announcement; the time since the one before */
    uint64_t flush_ms;              /* the duration of the last flush or logged group */
    struct read_position cursor;
    uint64_t saved;       /* the cursor in the last durable segment */
    struct bytes results; /* the packed RESULTs of the jobs that are not sealed yet */
    bool is_saving;       /* we are about to commit the index, so it must not change */
    bool is_quiet;        /* no job has asked for this round */
    bool is_urgent;       /* a job waits for the next segment */
    bool is_full;         /* the place had no space for the last segment */
};

/*
 * A state of the primary, which we note whenever we have been offered all rows up to the end of the
 * catalog. It can become a recovery point once all its files are durable.
 */
struct moment {
    uint64_t seq, wall_ns;             /* as in OFFERED */
    uint64_t arrival, since_ns;        /* as in a row */
    uint64_t newest_seq;               /* above `seq` if later changes had ended out of order */
    uint64_t end_ns;                   /* the time of the next change; 0: unknown */
    uint64_t position, mac, folder_ns; /* as in OFFERED */
};

struct recovery_point {
    struct bytes moments;  /* the candidates for the next recovery point, oldest first */
    struct moment reached; /* the recovery point in the head, if this session has reached it */
    struct moment first;   /* the first complete moment of a history without a point */
    struct moment offered, announced; /* the last moment; the last with only announced rows */
    uint64_t newest_seq;              /* the highest seq of all offered rows */
    uint64_t newest_ns;               /* the latest date of these rows */
    uint64_t least_seq;   /* no earlier state can become a moment: we lack one of its versions */
    struct moment pinned; /* of the last OFFERED with `pins` */
    uint64_t snapshot_arrival;    /* of the first list of OpenViking's snapshot; or 0 */
    uint64_t given_up_arrival;    /* of the last end of a row without a tombstone; or 0 */
    struct message_segment saved; /* the last durable head */
    bool is_reached, is_saved;    /* this session has reached a point; that point is durable */
    bool lacks_room;              /* the place has run out of space since the last recovery point */
};

struct expiry {
    bool is_due;
    uint64_t next_ms;       /* the earliest time for the next reviews; UINT64_MAX: reviews run */
    uint64_t freed_bytes;   /* since the last line in the log */
    bool has_adopted;       /* priors_adopt_unlisted() has succeeded in this session */
    bool may_have_unlisted; /* a crash may have come between a prior and its item */
};

/* For questions about the past while the place is closed. */
struct answers {
    struct manifest manifest;
    uint64_t close_ms;
    bool is_opening;
};

struct accesses {
    struct fibers fibers;
    struct access *open;        /* the requests that are not answered yet */
    struct bookmark *bookmarks; /* of unfinished listings, the oldest first */
    struct answers answers;
    uint64_t alive_ms; /* when we last checked that a bucket makes progress */
};

struct stored_kit {
    struct bytes sealed; /* as in KIT; empty: the server has sent none */
    uint64_t key;
    uint64_t stored_key;   /* the key of the kit that the place has for certain; or 0 */
    uint64_t due_ms;       /* of the next check of the file; UINT64_MAX: none */
    unsigned failures;     /* in a row */
    struct report refusal; /* why the place keeps refusing the file; or empty */
    bool has_others;       /* the last scan has seen the kit of another key */
    bool is_written;       /* we have tried to write the file since the last KIT */
    bool is_storing;
};

struct claim {
    struct key_holder holder; /* must be first: ask_key() casts it back to the claim */
    struct backup *backup;
    struct fiber *fiber; /* runs claim_check() */
    struct known_places places;
    unsigned index;                  /* of this backup in `places` */
    struct bytes accounts, guard;    /* a NUL follows each account's name */
    struct marker marker;            /* as last written; no id: not checked yet */
    uint64_t highest;                /* the highest applied seq, for the next marker */
    uint64_t checked_ms, written_ms; /* when we last checked the marker, and last renewed it */
    struct fence fence;              /* limits how long after that check a bucket may be changed */
    bool is_foreign, is_promoted, was_empty; /* at the last check */
    bool is_absent;        /* the last checked place had no marker, and was refused */
    struct report refusal; /* why the place has denied us its marker; or an empty text */
    struct {
        char id[PLACE_ID_BYTES];
        uint64_t seq; /* the highest one in its manifest */
    } returned;       /* the last place that has come back after a recovery */
    struct lifecycle_watch lifecycle;
    struct stored_kit kit;
    bool lacks_run;   /* the place was too full for the marker with this run of the server */
    bool is_compared; /* of a former primary: the durable manifest describes all its files */
    bool is_rescued;  /* of a lost primary: the marker may lose its line `lost` */
    bool is_renewing; /* claim_renew() is reading or writing the marker */
};

struct retries {
    uint64_t due_ms, probe_ms;
    uint64_t asked;         /* RESENDs whose rows have not ended */
    uint64_t solved_causes; /* a bit for each cause that seems to be gone */
    unsigned probes;        /* since the last success */
    char *probed;           /* the path of the last probe; or NULL */
};

struct pruning {
    struct prune *running; /* or NULL */
    uint64_t next_ms;      /* at a worker: the time for the next look for an order */
    uint64_t checked_s;    /* we found no order when the directory had this mtime */
};

/* The options of the running scan. */
struct scan_options {
    uint64_t ticket;
    uint64_t seq, arrival; /* the highest ones at its start */
    uint64_t checked_s;    /* objects with a later upload need a lookup: see checked_object */
    bool reads_manifest, reads_object_versions;
    bool awaits_leftovers; /* the scan has yet to wait for is_retiring_leftovers() */
};

enum phase { CLOSED, OPENING, FOLLOWING, CLOSING };

struct backup {
    struct host *host;
    struct backup_args args;        /* owns its strings */
    struct message_assign assigned; /* only its numbers and flags are valid */
    struct message_tune tune;
    struct claim *claim; /* NULL until a server has assigned the place */

    enum phase phase;
    uint64_t session;
    struct backend *backend;       /* while CLOSED, only for reads; or NULL */
    struct backend *memory_handle; /* keeps a place in memory alive */
    struct backend *trial;         /* shows that a place which receives no changes still opens */
    struct file_watch marker_watch;
    struct presence presence; /* during a pause */
    struct intake *intake;
    struct manifest manifest;
    unsigned index_faults; /* see open_manifest() */
    struct report down;    /* an empty text: the place is healthy */
    uint64_t open_ms;      /* the time for the next attempt, or during a pause the next look */
    unsigned outages;      /* failed sessions in a row, for the backoff */
    uint64_t number;       /* the last ticket or number of a change */

    struct jobs jobs;
    struct rounds rounds;
    struct recovery_point point;
    struct expiry expiry;
    struct pulls pulls;
    struct retries retries;
    struct prefixes prefixes;
    struct scanner *scanner;
    struct scan_options scan;
    struct pruning prune;
    struct accesses accesses;
};

static inline struct blocking
backup_place(const struct backup *self, struct fiber *fiber)
{
    return (struct blocking){ self->args.kind, self->backend, fiber };
}

static inline struct blocking
job_place(const struct job *job)
{
    return backup_place(job->backup, job->fiber);
}

/* Make a job that writes the item's file to `path`. It is in no list, and owns nothing. */
static inline struct job
job_stand_in(struct job *real, struct item item, char *path)
{
    return (struct job){ .backup = real->backup,
        .real = real,
        .fiber = real->fiber,
        .item = item,
        .content_path = path };
}

static inline bool
backup_has(const struct backup *self, enum backend_trait trait)
{
    return self->args.kind->traits & trait;
}

static inline bool
backup_is_bucket(const struct backup *self)
{
    return !backup_has(self, HAS_NO_NETWORK);
}

/* True if a bucket refuses a COPY: the object is archived, or the service or our keys forbid it. */
static inline bool
is_refused_copy(const struct job *job, enum outcome outcome, const struct report *report)
{
    return backup_is_bucket(job->backup) &&
        (outcome == REFUSED || (outcome == RETRY && report->cause == CAUSE_PERMISSION_DENIED));
}

static inline bool
backup_is_volatile(const struct backup *self)
{
    return !backup_has(self, IS_PERSISTENT);
}

/* False for a term of zero: a version then ends as soon as a recovery point has passed it. */
static inline bool
backup_keeps_versions(const struct backup *self)
{
    return self->manifest.head.keep_days > 0;
}

/*
 * A disk gets no pool, so its calls block the actor. Rounds rely on that: no job can change the
 * disk during a flush.
 */
static inline struct pool *
backup_pool(const struct backup *self)
{
    return backup_has(self, HAS_NO_NETWORK) ? NULL : host_pool(self->host);
}

/* backup.c */
/* Send to an actor of the server. Sets the message's field `backup`. */
void backup_post(struct backup *, const char *to, struct message, struct body *take);
/* End the session soon, and try again later. */
void backup_fail(struct backup *, const struct report *);
uint64_t backup_backoff_ms(const struct backup *, uint64_t doublings, uint64_t most_ms);
/* Redo the intake log of a closed place, so that a reader sees all acknowledged changes. */
void backup_redo_intake(struct backup *);

/* claim.c */
struct claim *claim_new(struct backup *, const struct message_assign *, struct view knowns);
void claim_free(struct claim **);
/* Check that the place is ours, and write our marker. Call before you open it for changes. */
enum outcome claim_check(struct backup *, struct fiber *, struct report *);
/*
 * Check that the new handle leads to the place that claim_check() has seen. Otherwise:
 *
 *     1. claim_check() finds our marker on the disk.
 *     2. The disk is unmounted. We open its mount point, which happens not to be empty.
 *     3. We write the backup's files there, onto the wrong disk.
 */
enum outcome claim_check_writer(struct backup *, struct report *);
/* Check the marker of a closed place before a read. */
enum outcome claim_check_reader(struct backup *, struct fiber *, struct report *);
bool claim_has_account(const struct claim *, const char *name);
/* Check that the configured path still leads to the directory that we have open. */
enum outcome claim_check_path(struct backup *, struct report *);
bool claim_is_at_path(const struct backup *, struct backend *); /* false without a directory */
/* Why the place denies us its marker or its manifest; or "". */
const char *claim_refusal(const struct backup *);
/*
 * Write the marker if the next segment depends on it: if it would void the segment's recovery point,
 * or if the place was too full for it when the session began. In the second case, without this:
 *
 *     1. The server restarts. The disk is full, so its marker does not get the new run.
 *     2. Some space is freed, and we write segments with the changes of that run.
 *     3. The primary dies. A recovery finds changes from a run that the marker does not list, takes
 *        them for those of another server, and refuses.
 */
enum outcome claim_prepare_segment(struct backup *, struct blocking, struct report *);
/* Return true if the marker is written before each segment. The renewals then only read it. */
bool claim_precedes_segments(const struct claim *);
uint64_t claim_due_ms(const struct backup *);
void claim_want_read(struct backup *); /* read the marker again at once */
fiber_job claim_renew; /* check the path and the marker, and renew the marker's numbers */

/* kit.c */
void on_kit(void *, struct envelope *);
fiber_job kit_store;                /* a failure only causes a later attempt */
uint64_t kit_work(struct backup *); /* returns the next due time */

/* jobs.c */
void on_offer(void *, struct envelope *);
void on_offered(void *, struct envelope *);
void on_task(void *, struct envelope *);
struct job *job_of_path(const struct backup *, const char *path); /* or NULL */
void job_move(struct job *, enum job_state);
void jobs_announce(struct backup *); /* put the rows of the new jobs into the next segment */
void jobs_release(struct backup *);  /* after that segment is durable: let them lock their paths */
bool jobs_start(struct backup *);    /* true: call again soon */
/* Run the backup's own work as a job without a path and without a RESULT. */
void job_start_own(struct backup *, enum outcome (*)(struct job *, struct report *));
void jobs_drop(struct backup *);                                    /* before the handle closes */
void job_record(struct job *, enum outcome, const struct report *); /* end the job */
void job_free(struct job *);
bool job_await_news(struct job *); /* until the next jobs_wake(); false: cancelled */
void jobs_wake(struct backup *);
/* Wait while the index is being saved. Call before you change it. False: the job is cancelled. */
bool job_await_index(struct job *);
/*
 * Keep other jobs from changing a file that you use. A job's lock covers only its own path, so
 * without this:
 *
 *     1. The job for /b verifies the copy /a, which has the content that /b needs.
 *     2. While it waits for the place, the job for /a replaces that copy.
 *     3. /b gets the new bytes of /a, and is recorded with the hash of the old ones.
 */
void job_hold_source(struct job *, const char *path);
void job_drop_source(struct job *);
void job_await_source(struct job *, const char *path); /* until no job holds the path */
/*
 * Wait for the next flush, like job_await_flush(). But unless a client waits for the row, give
 * other jobs time to join the round.
 */
enum outcome job_await_round(struct job *, struct report *);
/* Apply a change, and set its `seq`. In a bucket, the caller first removes anything in the way. */
enum outcome job_change(struct job *, struct change, struct report *);
/* Put the row off, without counting a failure. The reason is for the operator. */
enum outcome job_defer(struct job *, const char *reason, struct report *);
enum outcome job_report_full_manifest(const struct job *, struct report *);

/* rounds.c */
enum round_timing {
    ROUND_SOON, /* after a short delay, in which more work can join the round */
    ROUND_NOW,
};

/* Return the number of the first round whose flush will cover the changes made so far. */
static inline uint64_t
rounds_next(const struct rounds *rounds)
{
    return rounds->sealed + 1;
}

void rounds_begin(struct backup *);
void rounds_want(struct backup *, enum round_timing);
void rounds_want_segment(struct backup *); /* a round now, which also writes any waiting items */
void rounds_note_offer(struct backup *, const struct message_offer *, bool at_once);
void rounds_hurry(struct backup *);    /* for `wait` */
uint64_t rounds_work(struct backup *); /* returns the next due time */
fiber_job rounds_finish;               /* before a pause or the end */
/* Ask for a round at once, and wait until the files written so far are durable. */
enum outcome job_await_flush(struct job *, struct report *);
/* The same, and then wait for the segment with their items. A full place may fail to write it. */
enum outcome job_await_manifest(struct job *, struct report *);
void rounds_report_now(struct backup *); /* send a PROGRESS at the end of this turn */
void send_progress(struct backup *, enum place_state, struct bytes *take_results);
void report_extra(struct backup *, enum result_kind, const char *path, uint64_t size);

/* inspect.c */
/* What a job has learned about its path. */
struct inspection {
    struct occupant occupant;
    struct attributes attributes;
    struct verification verification;
};

/* Learn as much about the path as the row's decisions need. */
enum outcome inspect_path(struct job *, struct inspection *, struct report *);
/* Only look the path up. Reads the attributes, too, if the file may stay. */
enum outcome inspect_look_up(struct job *, struct inspection *, struct report *);
bool job_has_items_below(const struct job *, enum item_query);
bool job_may_have_directory(const struct job *); /* the index knows one, or cannot tell */

/* apply.c */
enum outcome apply_row(struct job *, struct report *);
/* True if one change applies the row, so that the intake log can take it. */
bool apply_is_simple(struct job *);
enum outcome apply_simply(struct job *, struct report *);

/* content.c */
struct copy content_found(const struct verification *, uint64_t mtime_ns); /* as a plain file */
/* As verify_copy(), for the row's version. Sets `*found` for a readable file, right or wrong. */
enum outcome content_verify(struct job *, struct verification *, const struct copy *recorded,
    struct copy *found, struct report *);
/* Ask the server whether the encrypted file at the row's path is intact, whichever version it is. */
enum outcome content_check_decrypts(struct job *, struct report *);
/* A newer file is set aside next to its path. Its item has that path with this prefix. */
#define NEWER_ITEMS ASIDE_DIRECTORY "/newer"
/* Give a wrong file a second name, durably, so that its path may change. `disposal` says where. */
enum outcome content_set_aside(struct job *, const struct verification *, enum disposal,
    struct report *);
struct change content_change(struct job *, uint64_t stored_size); /* the PUT for the row */
/* Record the file of the job's last change as the row's copy. */
void content_record(struct job *, struct fingerprint stored);
/* Give a file a second, internal name, whatever its bytes are. A refused COPY becomes an upload. */
enum outcome content_link(struct job *, const char *from, char *to, struct report *);
/* Write the file at the job's path again, with its own bytes and metadata instead of the row's. */
enum outcome content_rewrite_as_it_is(struct job *, struct report *);
/* Each of these writes the row's file, and sets job->item.copy. */
enum outcome content_write_inlined(struct job *, struct report *);
enum outcome content_rewrite(struct job *, const char *path, const struct copy *, struct report *);
enum outcome content_copy(struct job *, const struct item *right, struct report *);
/* Make the row's file from another copy in the place. False: none could serve. */
bool content_reuse(struct job *, enum outcome *, struct report *);
bool content_can_extend(const struct backup *);
/* True if some copy, under any name, may have the row's content. */
bool content_may_be_here(const struct job *);
bool content_extend(struct job *, const struct entry *head, enum outcome *, struct report *);
enum outcome content_fetch(struct job *, struct report *);
/* Fetch an old row from another backup. The job's row gives the file its mode. */
enum outcome content_fetch_old(struct job *, const struct item *old, struct report *);
enum outcome content_fetch_to(struct job *, const char *target, struct copy *, struct report *);

/* moved.c */
/* Hash the file at the path, and record the result in both of the job's items. */
enum outcome moved_identify(struct job *, const struct entry *, struct report *);
/*
 * Call if the row cannot write its file. Breaks the deadlock of two swapped, archived objects (see
 * moved.c). Returns the given outcome, or a new failure.
 */
enum outcome moved_unblock(struct job *, enum outcome, struct report *);
/* Call before you destroy the old copy. Keeps it if a renamed file or the history needs it. */
enum outcome moved_protect(struct job *, struct report *);
bool moved_is_possible(const struct job *); /* the old copy may have a new name */

/* recovery_point.c */
void point_begin(struct backup *,
    const struct message_feed *); /* before the head gets the series */
void point_note_offered(struct backup *, const struct message_offered *);
void point_note_change(struct backup *, const struct message_item *); /* when a row is dated */
/*
 * True if the row is part of the recovery point, and the present series has not brought it yet. If
 * the catalog has no such path, a client has removed it after that point, while the backup was
 * away.
 */
bool point_has_unconfirmed(const struct backup *, const struct message_item *);
/* Call when a row is announced. */
void point_note_row(struct backup *, const struct item *old, const struct item *new);
/* False if the old row belongs to a pinned moment, and the new row does not. */
bool point_may_skip(const struct backup *, const struct item *old, const struct item *new);
void point_note_skipped(struct backup *, const struct item *old, const struct item *new);
void point_advance(struct backup *); /* update the head, for the next segment */
/* Fill in the head as it will be after all present jobs. False: they lead to no recovery point. */
bool point_after_jobs(struct backup *, struct message_segment *);
bool point_has_news(const struct backup *);
void point_note_saved(struct backup *);                     /* the head is durable */
bool point_has_passed(const struct backup *, uint64_t seq); /* durably, and in this session */
void point_note_full(struct backup *);
void point_give_up(struct backup *);      /* call before content that the point needs is lost */
void point_drop_moments(struct backup *); /* only a later state can become the point */

/* history/record.c */
void record_begin(struct backup *,
    const struct message_feed *);         /* before the head gets the series */
uint64_t record_use_ns(struct backup *);  /* read the time of use: see thinning.h */
uint64_t record_arrival(struct backup *); /* take the next number */
uint64_t record_since_ns(const struct backup *, uint64_t claimed_ns);
void record_offer(struct job *); /* date a row when the row arrives */
/* Let the row of a lost file keep the hash and the MAC of the old row. This moves `item.path`. */
void record_keep_proof(struct job *, const struct item *old);
/* Before the announcement: keep the path's old row, and complete the new row. */
void record_succession(struct job *, const struct item *old);
/* End a row of an earlier series, and with it the row's claim on redirected content. */
void record_left_behind(struct backup *, const struct item *);
/* After a successful job: let the new encryption of a file stand for the old form, too. */
void record_new_form(struct job *);
/* True if the file has the time of an earlier change of the job's path, or of an explained one. */
bool record_resembles_old_row(const struct job *, const struct entry *);
/* Give a file whose item is lost the hash and the chain of the old row that fits. */
void record_recognize(struct job *, const struct entry *, struct copy *found);
void record_point(struct backup *); /* put the recovery point in force; needs all rows announced */

/* history/answers.c */
bool answers_must_wait(const struct backup *);
enum outcome answers_give(struct backup *, struct fiber *, struct view question, struct bytes *body,
    struct report *);
void answers_work(struct backup *);

/* history/prior.c */
/* Call before you destroy the old copy. Keeps it as a prior if the history needs it. */
enum outcome prior_keep_version(struct job *, struct report *);
/* Keep the old copy in any case, because it may be the last copy of a renamed file. */
enum outcome prior_keep_moved(struct job *, struct report *);
/* Wait until that prior is durable. Call before you replace the copy by anything but a PUT. */
enum outcome prior_await_flush(struct job *, struct report *);
/* Call when a file is set aside. A damaged copy of the row itself does not become a version. */
void prior_note_aside(struct job *, const struct verification *);
void prior_note_right(struct job *); /* the old file has the content in another form */
/* Call before a row is tried again. A crash may have cost a bucket's own version its item. */
enum outcome prior_find_version(struct job *, struct report *);
/* Store the row's own content as a prior, from the server, where another row will find it. */
enum outcome prior_fetch(struct job *, struct report *);
/* Like prior_keep_version(), but instead of a flush, copy the prior into job->prior. */
enum outcome prior_keep_for_log(struct job *, struct report *);
/* Like prior_keep_version(), for a file without a present row. The item may be empty. */
enum outcome prior_keep_extra_file(struct job *, const struct item *, struct report *);
/* True if we may append to the old copy, because its old rows would still find it as a head. */
bool prior_allows_extension(struct job *);
/*
 * Make a recorded internal file a prior, in place. The file goes when a recovery point has passed
 * the change `until`, and no old row needs the content. A file of an earlier series is then set
 * aside. Call job_await_index() first.
 */
void prior_retire(struct backup *, const struct item *file, uint64_t until);
enum outcome priors_adopt_unlisted(struct job *,
    struct report *); /* record files without an item */

/* history/expiry.c */
/* Read the item into job->old, when no other job uses its file. False: no item, or cancelled. */
bool expiry_await_item(struct job *, const char *path);
/* Remove content, unless a present file or the recovery point may need that content. */
bool expiry_free_content(struct job *, const struct item *prior);
bool expiry_is_needed_by_row(struct manifest *, const struct item *prior);
/* Drop the rows of missing content, if a full place would have thinned them. */
void expiry_finish_thinning(struct backup *, const struct item *prior);
void expiry_begin(struct backup *);
void expiry_finish_zero_term(struct backup *); /* before the head gets a longer term */
void expiry_finish_series(struct backup *);    /* before the head gets a new series */
void expiry_note_vanished(struct backup *);    /* a recorded copy may be a prior without an item */
void expiry_want_adoption(struct backup *);
void expiry_note_prior(struct backup *, uint64_t until);
/* Call this before you forget a prior, so that an encrypted backup erases its plain hash. */
void expiry_note_removal(struct backup *, const struct item *prior);
void expiry_note_replaced(struct backup *, const struct copy *); /* the same for a present copy */
bool expiry_is_running(const struct backup *);
uint64_t expiry_work(struct backup *); /* returns the next due time */

/* history/prune.c */
void prune_ask(struct backup *, const struct message_access *);
void prune_watch(struct backup *); /* for an order at a worker */
void prune_run(struct job *);      /* in the job of the expiry */
void prune_drop(struct backup *);
void prune_advise(const struct backup *, struct report *); /* adds the remedy for a full place */

/* history/repair.c */
enum outcome repair_version(struct job *, bool may_give_up,
    struct report *); /* at the task's path */
/* Try to repair the version that a damaged copy has just become. A scan reports a failure. */
void repair_old_copy(struct job *);

/* retries.c */
void retries_begin(struct backup *); /* reports the failed paths */
/* Count the attempt in the item and the result. Returns the time for the next attempt. */
uint64_t retries_note(struct job *, enum outcome, const struct report *);
void retries_note_solved(struct backup *, enum cause); /* try the paths with this cause again */
bool retries_is_unchanged(const struct job *);         /* after retries_note() */
bool retries_is_announced(const struct job *);
/* True for another attempt at a name that the place cannot take. It delays no recovery point. */
bool retries_repeats_refusal(const struct job *);
uint64_t retries_work(struct backup *); /* returns the next due time */
void on_retry_now(void *, struct envelope *);

/* tasks.c */
enum outcome task_run(struct job *, struct report *);
void task_remove_empty_parents(struct job *); /* unless they have a row */

/* backup_scan.c */
void on_scan(void *, struct envelope *);

/* access.c */
void on_access(void *, struct envelope *);
void accesses_work(struct backup *);
void accesses_drop(struct backup *);
void bookmarks_drop(struct backup *);

#endif
