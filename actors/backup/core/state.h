#ifndef ACTORS_BACKUP_CORE_STATE_H
#define ACTORS_BACKUP_CORE_STATE_H
/*
 * state - the state of a backup's actor, and of its jobs. backup.h shows the parts.
 *
 * Each member of struct backup, at the end of this file, belongs to the part with the same name,
 * whose header explains it. A *job* applies one row or task in a fiber, and a *round* is one flush
 * of the place (rounds/rounds.h).
 */
#include "actors/backup/backup.h"
#include "actors/backup/core/decide.h"
#include "actors/backup/core/presence.h"
#include "actors/backup/transfer/transfer.h"
#include "actors/manifest/manifest.h"
#include "backends/place/lifecycle_watch.h"
#include "backends/place/ownership.h"
#include "backends/place/prefixes.h"
#include "base/path_locks.h"

#include <uthash.h>

/* How far the backup has read the catalog. */
struct read_position {
    uint64_t position;
    struct {
        uint64_t position, seq, at_ms;
    } complete; /* as in PROGRESS */
};

enum job_kind {
    STAND_IN_JOB, /* see job_stand_in() */
    ROW_JOB,      /* for an OFFER */
    TASK_JOB,
    MAINTENANCE_JOB, /* has no path and no RESULT, and the limits on running jobs do not count it */
};

/* A job passes through these in order; see rounds/jobs.c. */
enum job_state {
    JOB_OFFERED,
    JOB_UNANNOUNCED,
    JOB_ANNOUNCED,
    JOB_LOCKING,
    JOB_READY,
    JOB_RUNNING,
    JOB_ENDED,
    JOB_FLUSHING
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
    enum job_kind kind;
    enum job_state state;
    struct job *older, *newer;  /* in jobs.all */
    struct job *prev, *next;    /* in the list of its state */
    UT_hash_handle hh;          /* in jobs.by_path */
    struct item item;           /* the row; at the end also the copy */
    struct item old;            /* what the manifest had for the path when the job began */
    struct message_offer offer; /* only its flags and numbers are valid */
    struct message_task task;   /* only the kind */
    struct row_facts facts;     /* points to the fields above */
    struct body body;
    struct read_position floor; /* the cursor stays here until the job is durable */
    uint64_t reserved;          /* the memory that the job may use, in bytes */
    struct fiber *fiber;
    struct job *real; /* of a stand-in: the job that waits for it; else NULL */
    struct {
        const char *path;  /* we use this file, so no other job may change it; or NULL */
        bool is_awaited;   /* another job waits to change it */
        char *former_path; /* the source that the offer of a renamed file names; or NULL */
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

/* The content of redirected files (redirect/target.h). A review finds what no row needs. */
struct target {
    struct bytes changed_ids; /* the ids whose rows have changed since the last review */
    bool is_reviewed;         /* false: all content needs a review */
    char *listed;             /* the last file that a listing has found for a read; or NULL */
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
    struct job *offered, *unannounced, *announced, *locking, *small, *running, *ended, *flushing;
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
    struct fibers fibers;            /* one at a time: the opening, or a round */
    uint64_t flushes_begun, flushed; /* how many rounds have begun their flush, and have ended it */
    uint64_t placed;                 /* the round whose flush covers the newest file */
    uint64_t emptied; /* the one that covers the last file that has moved to its prior */
    uint64_t waiting; /* requests for the next round */
    uint64_t wanted_ms, latest_ms; /* the time of the last request; the round's deadline */
    uint64_t written_ms, reported_ms, offered_ms;
    uint64_t announced_ms, pace_ms; /* the last announcement; the time since the one before */
    uint64_t flush_ms;              /* the duration of the last flush or logged group */
    uint64_t new_files;             /* that have come with their content, for the next round */
    struct read_position cursor;
    uint64_t saved;       /* the cursor in the last durable segment */
    struct bytes results; /* the packed RESULTs of the jobs that no flush covers yet */
    bool is_saving;       /* we are about to commit the index, so it must not change */
    bool is_quiet;        /* no job has asked for this round */
    bool is_urgent;       /* a job waits for the next segment */
    bool is_full;         /* the place had no space for the last segment */
};

/*
 * A state of the primary, which we note whenever we have been offered all rows up to the end of the
 * catalog. It can become a recovery point once all its files are durable.
 */
struct point_candidate {
    uint64_t seq, wall_ns;      /* as in OFFERED */
    uint64_t arrival, since_ns; /* as in a row */
    uint64_t newest_seq;        /* above `seq` if later changes had ended out of order */
    uint64_t end_ns;            /* the time of the next change; 0: unknown */
    uint64_t position, mac, folder_ns, first_copy_ns; /* as in OFFERED */
};

/* A point of the history that somebody has asked for with --consistent. */
struct read_point {
    uint64_t arrival, until_ms;
};

enum { READ_POINTS = 16, READ_POINT_MS = 3600 * 1000 };

struct recovery_point {
    struct bytes candidates; /* for the next recovery point, oldest first */
    struct point_candidate
        reached; /* the recovery point in the head, if this session has reached it */
    struct point_candidate
        first; /* the first complete candidate of a history, or with a new folder */
    struct point_candidate offered,
        announced;       /* the last candidate; the last with only announced rows */
    uint64_t newest_seq; /* the highest seq of all offered rows */
    uint64_t newest_ns;  /* the latest date of these rows */
    uint64_t least_seq;  /* no earlier state can become a candidate: we lack one of its versions */
    struct point_candidate pinned; /* of the last OFFERED with `pins` */
    uint64_t snapshot_arrival;     /* of the first list of OpenViking's snapshot; or 0 */
    uint64_t given_up_arrival;     /* of the last end of a row without a tombstone; or 0 */
    struct message_segment saved;  /* the last durable head */
    bool is_reached, is_saved;     /* this session has reached a point; that point is durable */
    bool lacks_room; /* the place has run out of space since the last recovery point */
    struct read_point read[READ_POINTS];
};

/* The removal of old versions (versions/versions.h). A review decides whether one of them goes. */
struct expiry {
    bool is_due;
    uint64_t next_ms;     /* the earliest time for the next reviews; UINT64_MAX: reviews run */
    uint64_t freed_bytes; /* since the last line in the log */

    bool wants_room;                   /* a change has found no space since the last reviews */
    uint64_t wanted_bytes;             /* by the smallest of the last such changes */
    uint64_t spare_bytes, measured_ns; /* what all months would free, at this time of use */
    uint64_t noted_use_ns;             /* the time in the NOTE_USE; 0: there is none */
    uint64_t found_use_ns;             /* likewise, at the start of the session */

    bool may_end_point;     /* the point in force may expire: see prune_point_in_force() */
    bool has_adopted;       /* priors_adopt_unlisted() has succeeded in this session */
    bool may_have_unlisted; /* a crash may have come between a prior and its item */
};

/* For questions about the history while the place is closed. */
struct answers {
    struct manifest manifest;
    uint64_t close_ms;
    bool is_opening;
};

/* The reads and listings that other actors have asked for (requests/requests.h). */
struct accesses {
    struct fibers fibers;
    struct access *open;        /* the requests that are not answered yet */
    struct bookmark *bookmarks; /* of unfinished listings, the oldest first */
    struct answers answers;
    uint64_t alive_ms; /* when we last checked that a bucket makes progress */
};

/* The recovery kit that the place should have (claim/kit.c). */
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

/* The record of the watched folders that the place should have (claim/folder_file.c). */
struct folder_file {
    struct bytes record; /* as in the last TUNE */
    bool is_stored;      /* in this session */
};

/* What we know about the owner of the place (claim/claim.h). */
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
    struct folder_file folder_file;
    bool lacks_run;   /* the place was too full for the marker with this run of the server */
    bool is_compared; /* of a former primary: the durable manifest describes all its files */
    bool is_rescued;  /* of a lost primary: the marker may lose its line `lost` */
    bool is_renewing; /* claim_renew() is reading or writing the marker */
};

/* The failed paths. A probe tries one of them early, to learn whether its cause is gone. */
struct retries {
    uint64_t due_ms, probe_ms;
    uint64_t asked;         /* RESENDs whose rows have not ended */
    uint64_t solved_causes; /* a bit for each cause that seems to be gone */
    unsigned probes;        /* since the last success */
    char *probed;           /* the path of the last probe; or NULL */
};

/* The operator's removal of versions (versions/prune.h). */
struct pruning {
    struct prune *running;    /* or NULL */
    uint64_t next_ms;         /* at a worker: the time for the next look for an order */
    uint64_t mtime_s;         /* of the directory, at the last look */
    uint64_t doubts_until_ms; /* an order may have that mtime, too; 0: we have looked since */
    struct bytes alarms;      /* of the last TUNE: see alarms.h */
};

/* The options of the running scan. */
struct scan_options {
    uint64_t ticket;
    uint64_t seq, arrival; /* the highest ones at its start */
    uint64_t checked_s;    /* objects with a later upload need a lookup: see checked_object */
    bool is_partial;       /* the manifest, the kit and the versions are not its business */
    bool reads_manifest, reads_object_versions;
    bool awaits_leftovers; /* wait first until the rows of an earlier series have ended */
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

#endif
