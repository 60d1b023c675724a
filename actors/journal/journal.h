#ifndef ACTORS_JOURNAL_JOURNAL_H
#define ACTORS_JOURNAL_JOURNAL_H

/*
 * journal - the actor that makes changes durable, and keeps the catalog.
 *
 *     receives  COMMIT AWAIT RETRY_PATHS              from the router
 *               STATUS_REQUEST ROUTE RECALL AGED      from the router
 *               PRUNE_FILES RESCUED SET_ASIDE
 *               LIST_PAST CHANGES PROGRAM_REFUSED     from the router
 *               STAGE DATA UNSTAGE PRUNE_VERSIONS     from the router
 *               FOLLOW PROGRESS RESEND STORED_FOLDERS from the backups
 *               LOCATE INSPECTED, content             from the reader
 *               PAGE_RESPONSE                         from the verifier
 *               WORKER_CONNECTED                      from the hub
 *               RECONFIGURE                           from the supervisor; see reload.h
 *               PROMOTE CATCH_UP                      see promotion.h
 *     sends     COMMITTED PAGE_RESPONSE ROUTED        to the router
 *               RELEASE_FILE REWRITE_FILE             to the router
 *               REPAIR_FILE RECALLED ADMIN_RESPONSE   to the router
 *               STAGE_CREDIT STAGED                   to the router
 *               ASSIGN TUNE FEED OFFER TASK           to the backups; see feed/feed.h
 *               LOCATED INSPECT READ_REQUEST          to the reader
 *               SERVING FATAL FINISHED                to the supervisor
 *
 *     COMMIT ──▶ record ──one fsync for many──▶ the primary's files
 *                                                   │
 *          COMMITTED (async, or at the k-th ack) ◀──┤
 *                                                   ▼
 *                                                rows ──▶ OFFER to the backups
 *
 * A change is applied only after its record in the log, the PROMISE, is durable. If the primary
 * refuses the change, an ABORT record is made durable before the client gets the error. So a replay
 * never repeats the change. Records are needed until a checkpoint has flushed the primary and
 * committed the catalog.
 *
 * Applying a record again is harmless. A record describes a state, not an action, and its content
 * is in the record or staged until the checkpoint. The exception is the RENAME of a directory,
 * which carries no content. All earlier changes are made durable before such a rename. A replay
 * begins with the last directory rename, and repeats the rename only if the directory still has its
 * old name.
 *
 * The journal is one actor, because its parts share one transaction. Each part has private state,
 * and calls only the parts below it. core/upward.h has the one exception; tests/form/layers.sh
 * checks.
 *
 *     journal.c      the table of messages, and the order of the work in each turn
 *     replay/        a start: repeats changes, and imports unknown files
 *     checkpoint.c   flushes the primary, commits the catalog, releases old records
 *     reload.c       changes to the next configuration
 *     promotion.c    checks a backup that is to become the primary
 *     health/        the status, and the facts for the verdict
 *     cluster/       a node of a cluster; the standby
 *     sessions.c     passes the events of a backup to the parts below
 *     scans/         looks for faults, and orders their remedies
 *     changes/       stages, examines, logs and applies each change
 *     redirect/      moves content to backups and back
 *     feed/          offers rows to backups; their cursors; waiting clients
 *     primary/       runs steps on the primary's files
 *     rows/          the row of each path, its age, and the findings
 *     alarm/         notices that a watched folder has lost many files
 *     core/          the shared context; a change and its record; the decisions about data
 *
 * notes.h has the functions by which others leave work for the next start.
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"
#include "conf/conf.h"

struct catalog;
struct catalog_row;
struct marker;
struct journal_backup;

/* What only a running server knows about the places that could supply a file. */
struct journal_sources {
    uint64_t absent;         /* the current backups that are down or paused */
    uint64_t intact_folders; /* the current folders that have all their files, and serve them */
};

/*
 * Describes the backups of `conf->next` for a reload, or refuses the reload. Runs in the journal's
 * thread, and may commit the catalog.
 */
typedef enum outcome journal_describe(void *context, struct catalog *, struct journal_sources,
    struct journal_backup *, struct report *);

struct journal_args {
    const struct conf *conf;
    const char *directory; /* {workspace}/.knarr */
    const struct backend_kind *primary_kind;
    struct backend_args primary;
    struct catalog *catalog;      /* open; the caller closes the catalog after the actor */
    const struct marker *marker;  /* of the primary, owned by the caller; or NULL */
    const int *primary_directory; /* its open descriptor, owned by the caller; or NULL */
    struct journal_backup {
        const char *name;
        const struct backend_kind *kind;
        const char *place_id; /* from the place's marker, or "" */
        bool is_marked;       /* a place without a marker is not this backup */
        bool receives;
        bool serves_reads;
        bool has_history; /* gets files that are older than the backup */
        bool is_fresh;    /* known to be empty: a restart loses its files */
        bool refills;     /* and is then filled again from the primary */
        struct backend_args
            args; /* for lookups of redirected files that the catalog does not know */
    } backups[BACKUPS_MAX];
    unsigned backup_count;
    uint64_t since;  /* new change numbers start above this number */
    bool is_forced;  /* as in ROLE */
    bool is_restart; /* the server has restarted itself, so no file has changed since its stop */
    bool imports;    /* the primary may have files from before the start */
    journal_describe *describe;
    void *context;
};

/*
 * For a recovery, without the actor: bring the rows up to the end of the log, without a commit.
 * `each` gets every file that a record has written: a stage on the primary, or else the plain
 * content.
 */
typedef void journal_content(void *context, const struct catalog_row *, const char *stage,
    struct view content);
enum outcome journal_salvage(const struct conf *, const char *directory, struct catalog *,
    journal_content *each, void *context, struct report *);

extern const struct actor_kind journal_actor;

#endif
