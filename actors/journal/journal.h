#ifndef ACTORS_JOURNAL_JOURNAL_H
#define ACTORS_JOURNAL_JOURNAL_H

/*
 * journal - the actor that makes changes durable, and keeps the catalog.
 *
 *     receives  COMMIT AWAIT RETRY_PATHS              from the router
 *               STATUS_REQUEST ROUTE RECALL           from the router
 *               PRUNE_FILES RESCUED SET_ASIDE
 *               LIST_PAST CHANGES                     from the router
 *               STAGE DATA UNSTAGE PRUNE_VERSIONS     from the router
 *               FOLLOW PROGRESS RESEND                from the backups
 *               LOCATE INSPECTED, content             from the reader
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
 * A change is applied only after its PROMISE record is durable. If the primary refuses the change,
 * an ABORT record is made durable before the client gets the error. So a replay never repeats the
 * change. Records are needed until a checkpoint has flushed the primary and committed the
 * catalog.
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
 *     rows/          the row of each path, and the findings
 *     alarm/         notices that a watched folder has lost many files
 *     core/          the shared context; a change and its record; the decisions about data
 */

#include "actors/runtime/actor.h"
#include "backends/backend.h"
#include "conf/conf.h"

struct catalog;
struct catalog_backup;
struct catalog_row;
struct marker;
struct journal_backup;

/*
 * Describes the backups of `conf->next` for a reload, or refuses the reload. Runs in the journal's
 * thread, and may commit the catalog. `absent`: the current backups that are down or paused.
 */
typedef enum outcome journal_describe(void *context, struct catalog *, uint64_t absent,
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
/*
 * After a recovery, the next start scans the primary, and compares all backups. Until then, the
 * catalog keeps `passed_seq` of actors/recovery/recovery.h, and then 0. The caller commits.
 */
enum outcome journal_expect_recovered(struct catalog *, uint64_t passed_seq, struct report *);
uint64_t journal_passed_seq(struct catalog *);
/* The same after a promotion. Its rows are complete, so the next start scans nothing. */
void journal_expect_promoted(struct catalog *, uint64_t passed_seq);
/*
 * Record that a backup which the recovery could not read may have versions of the path that the history
 * lacks, from this seq on; 0: it has none. We remember that until all backups are compared.
 */
void journal_note_lacking(struct catalog *, const char *path, uint64_t seq);
uint64_t journal_lacking_seq(struct catalog *, const char *path);
/* Record whether files are missing because the primary cannot store them. The caller commits. */
void journal_note_refusals(struct catalog *, bool has_refusals);
/* Hide the rows that exist now, until they are put again: their files are missing. */
void journal_hide_rows(struct catalog *);
uint64_t journal_hidden_position(struct catalog *); /* the last one; or 0 */
struct hidden_row {
    uint64_t position, until; /* set `until` to the last hidden position */
    char path[PATH_BYTES_MAX + 1];
};
/* Advance to the next file or directory that is still hidden. Returns false at the end. */
bool journal_next_hidden_row(struct catalog *, struct hidden_row *);
/* The backup at this place becomes the primary. The caller commits. */
enum outcome journal_note_promoted(struct catalog *, const char *place_id, struct report *);
/* Before that, in a planned promotion: note that the old primary has all files, unless it has faults. */
void journal_note_intact(struct catalog *, const char *place_id);
/* After a planned promotion, the former primary becomes a backup of `conf`. The caller commits. */
enum outcome journal_note_demoted(struct catalog *, const struct conf *,
    const struct conf_backend *, const char *place_id, struct report *);
/*
 * After a recovery of the whole primary, a backup may have files of clients that the catalog does
 * not know. Unless the recovery explains them, they count as lost, and no prune removes them, until the
 * operator accepts the backup. The caller commits.
 */
void journal_note_recovery(struct catalog *);
/* Learn from a backup's marker since when rows need a MAC, if the marker proves that. */
void journal_take_plain_time(struct catalog *, const struct conf *, const struct marker *);
/* Let the next start pause the backup. */
void journal_note_paused(struct catalog *, const char *backup);
/* End the pause of a promoted place, or it would be paused again when it next becomes a backup. */
void journal_end_pause(struct catalog *, const char *place_id);
/* The recovery has read all rows of this place, and has left out its other files on purpose. */
void journal_note_seen(struct catalog *, const char *place_id);
enum outcome journal_note_accepted(struct catalog *, const char *place_id, struct report *);
/* Whether the place was on the primary's disk when this server last opened or accepted it. */
void journal_note_shared_disk(struct catalog *, const char *place_id, bool has_shared);
bool journal_has_shared_disk(struct catalog *, const char *place_id);
/*
 * Record whether the recovery has reported missing files, and could not look for them on this backup.
 * The server leaves such a backup untouched until the next recovery, or until the operator accepts it.
 */
void journal_note_may_have_missing(struct catalog *, const char *backup, bool may_have);
bool journal_may_have_missing(struct catalog *, const char *backup);
/* The first seq after the adoption of a surviving primary; else 0. */
uint64_t journal_adopted_seq(struct catalog *);
void journal_note_adopted(struct catalog *, uint64_t seq);
/* From then until a recovery reads an older backup, a backup of any name may have missing files. */
bool journal_awaits_rejoin(struct catalog *);
void journal_note_rejoined(struct catalog *);
/* The catalog has every change up to this one. A standby's may lack later ones. */
uint64_t journal_complete_seq(struct catalog *);

/*
 * As of the last checkpoint: a client has changed the path, and the backup lacks that row. `copy`
 * is the backup's file at the path, or NULL.
 */
bool journal_is_pending(struct catalog *, const char *backup, const char *path,
    const struct entry *copy);
uint64_t journal_cursor(struct catalog *, const char *backup); /* 0 for an unknown backup */
/* Append a DISK_KEY for each known disk of the configured backups. */
void journal_pack_disk_keys(struct catalog *, const struct conf *, struct bytes *);
uint64_t journal_count_pending(struct catalog *, uint32_t backup);
/* The backup keeps its disk, but compares it as if it had never seen it. */
enum outcome journal_accept_disk(struct catalog *, struct catalog_backup *, struct report *);
/* The backup gets another disk. This disk may come back. The caller commits. */
enum outcome journal_retire_disk(struct catalog *, struct catalog_backup *, struct report *);
/* Give a backup's new disk the rate limits of its old disk. The caller commits. */
void journal_copy_rates(struct catalog *, uint32_t from_id, uint32_t to_id);
/* Have the next start scan the primary (actors/journal/replay/rebuild.c). The caller commits. */
enum scan { SCAN_NONE, SCAN_ADDS, SCAN_REPLACES };
enum outcome journal_expect_scan(struct catalog *, enum scan, struct report *);

/* Return true after a clean stop that left no work on the primary's files for the next start. */
bool journal_has_stopped_cleanly(struct catalog *);

/*
 * After a backup is renamed, the next start rewrites all maps. The catalog's next commit saves this
 * request.
 */
void journal_outdate_maps(struct catalog *);

/* Return true if only the backups may have the right bytes of some files (rows/unverified.h). */
bool journal_is_unverified(struct catalog *);

/* False if the catalog may lack a redirected file (import.c). */
bool journal_import_is_complete(struct catalog *);
/* Record that OpenViking may change the files. The next start imports the files again. */
enum outcome journal_expect_import(struct catalog *, struct report *);

/* Return true if the workspace has last served as a node of a cluster. */
bool journal_has_served_cluster(struct catalog *);
bool journal_was_node(struct catalog *); /* at any time */

/* In the catalog of a standby: the marker of its leader. The next start takes its runs. */
#define LEADER_MARKER "node/marker"

extern const struct actor_kind journal_actor;

#endif
