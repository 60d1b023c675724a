#ifndef ACTORS_JOURNAL_JOURNAL_INTERNAL_H
#define ACTORS_JOURNAL_JOURNAL_INTERNAL_H

/*
 * The journal's state, shared by
 *
 *     journal.c     the actor
 *     changes.c     from a COMMIT to its record, and the answer
 *     group.c       records that are made durable together
 *     primary/      the work on the primary's files
 *     rows.c        the row of each path follows the changes
 *     settle.c      hashes and states that rows still lack
 *     checkpoint.c  releasing old records
 *     rollback.c    older copies of places
 *     recovery/     a start: repeated changes, the scan, the takeover
 *     feed/         the backups: their rows, their cursors, and waiting clients
 *     findings/     scans, their findings, and the remedies
 *     health/       the facts for the verdict
 *     redirect/     content that leaves the primary or returns; migrations
 *     cluster/      the leader and the standbys of a cluster
 *     reload.c      the change to the next configuration
 *     survey.c      answers to operators
 *     extras.c      files that only a backup has
 */

#include "actors/catalog/catalog.h"
#include "actors/journal/cluster/node.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/health/health.h"
#include "actors/journal/journal.h"
#include "actors/journal/primary/primary.h"
#include "actors/policy/rules.h"
#include "actors/runtime/durations.h"
#include "base/rate.h"
#include "base/wal/wal.h"
#include "transport/commit.h"
#include "transport/limit.h"

#include <uthash.h>

enum record_type { RECORD_PROMISE = 1, RECORD_ABORT = 2 };

enum { RECORD_HEADER_ROOM = 16384 }; /* of a packed PROMISE: two paths, a stage, attributes */

enum { ROOM_LEFT_BYTES = 1 << 20 }; /* new content leaves this on the disk of the workspace */

enum { PARENT_MODE = 0755 }; /* of a directory that a backend creates on demand */

#define OWN_NUMBER (UINT64_C(1) << 63) /* see primary_number() */

/* A change between its COMMIT and the primary's answer. */
struct op {
    UT_hash_handle hh;      /* by seq */
    struct op *prev, *next; /* in journal.group, .aborted or .deferred */
    uint64_t seq, request;
    enum change_kind kind;
    char *path, *to, *stage;
    uint64_t size, mtime_ns, targets, acks, timeout_ms;
    bool is_directory, only_if_empty; /* as in COMMIT */
    uint64_t directory_version; /* lets recovery recognise the directory of a RENAME; 0: not read */
    uint64_t content_id;        /* as in COMMIT */
    uint32_t mode;
    uint8_t hash[CONTENT_HASH_BYTES]; /* zeros: unknown */
    bool waits;                       /* for all targets, as in COMMIT */
    bool is_encrypted;                /* the body */
    bool is_tail;                     /* the stage has only the new bytes of an append */
    bool rewrites, is_damaged;        /* as in RECALL */
    struct body body;                 /* of a RELEASE: the keepers */
    char *attributes;                 /* as in COMMIT; or NULL */
    size_t attribute_bytes;
    uint64_t was_ns; /* as in COMMIT, like the next four */
    bool lacks_base, creates, has_base;
    struct fingerprint base;
    struct stamp stamp;   /* only at a standby */
    struct report report; /* the reason for an abort */
    enum outcome outcome;
};

/* A stage file to remove after a checkpoint. */
struct stage_left {
    struct stage_left *prev, *next;
    uint64_t seq;
    char path[];
};

struct offload_task; /* a request to a backup or the router about a redirected file */

/* Transfers of redirected files. */
struct offload {
    bool are_used;         /* policies redirect files, now or in the past */
    uint64_t swept;        /* backups that got the list of content that is still needed */
    uint64_t unswept;      /* backups that need the list again after the next checkpoint */
    uint64_t generated_id; /* the last generated content id */
    uint64_t reachable;    /* the released files up to this content id have a configured keeper */
    uint64_t doubted;      /* an open file up to this change may have an unknown keeper */
    struct offload_task *tasks;
    size_t recalls;                         /* tasks that bring a file back */
    uint64_t backoff_until_ms[BACKUPS_MAX]; /* backoff after a failed task */
    uint64_t due_ms;               /* time of the next check; UINT64_MAX: no file is open */
    uint64_t backoff_ms;           /* the last delay between checks */
    uint64_t after, garbage_after; /* where to continue */
    uint64_t tidy_after;           /* where to continue; UINT64_MAX: nothing to tidy up */
    struct map *maps;              /* directories whose map is out of date */
    uint64_t released_seq;         /* the last change that took content from a path */
    struct op *later; /* recalls that wait for the end of a checkpoint; see redirected.c */
};

/* The migration of files to match the current policies; see migrate.c. */
struct migration {
    bool is_on;
    bool is_through; /* the last page has arrived */
    bool is_right;   /* this pass has found no wrong file so far */
    bool is_over;    /* the last pass is done; the next checkpoint ends the migration */
    char after[PATH_BYTES_MAX + 1]; /* the last path of the last page */
    size_t checks;                  /* checks of backups in progress */
    uint64_t moved;
    uint64_t request; /* the router's request, answered when the wish is durable; or 0 */
    uint64_t due_ms, backoff_ms;
    uint64_t since;    /* the last change before this pass */
    uint64_t renewed;  /* rows up to here have new positions; UINT64_MAX: all rows have */
    uint64_t position; /* the end of the catalog before that work, and then after it */
    uint64_t closed;   /* files that this pass may not look at */
    char *closed_last; /* the last such file, or NULL */
    uint64_t edited;   /* skipped files, edited by another program */
};

/* The last write of the primary's highest change. */
struct rollback {
    uint64_t seq;
    bool is_on, is_written;
};

/* A pass over the rows that lack a hash or are doubted; see settle.c. */
struct settling {
    char after[PATH_BYTES_MAX + 1]; /* the last path that the pass has asked for */
    bool is_asked;
    uint64_t asked_seq; /* the primary had all changes up to this seq at the INSPECT */
    uint64_t begun_position,
        tried_position; /* the last row before this pass; before the last pass */
    uint64_t refusals;  /* the ticket: a refusal outdates the answer */
    uint64_t due_ms, backoff_ms;
    uint64_t hashed, told_ms; /* for the log */
};

/* A reload; see reload.c. */
struct reload {
    journal_describe *describe;
    void *context;
    bool is_asked;             /* waits for the end of a checkpoint */
    bool is_router_behind;     /* COMMITs still follow the old configuration */
    unsigned was[BACKUPS_MAX]; /* the old index of each backup; BACKUPS_MAX: a new backup */
};

struct journal {
    struct host *host;
    const struct conf *conf;
    struct primary primary;
    struct journal_backup backups[BACKUPS_MAX];
    uint32_t ids[BACKUPS_MAX]; /* stable, by index */
    unsigned backup_count;

    int directory_fd;            /* of the segments */
    const struct marker *marker; /* of the primary; or NULL */
    struct feed feeds[BACKUPS_MAX];
    uint64_t assignments;
    uint64_t lost_position; /* rows up to here have no file since the last restore */
    struct limit_request *limit_requests;
    bool has_new_limits; /* a checkpoint is due */
    struct durations sync_times, checkpoint_times;
    uint64_t checkpoint_began_ns, recovery_began_ns, recovery_ns;
    struct wal *wal;
    struct catalog *catalog;
    uint64_t next_seq;
    uint64_t durable_seq; /* the highest change that a start would find */
    uint64_t epoch;       /* new for each start and each reload */

    struct op *examined; /* not logged yet; see apply.c */
    struct op *ops;      /* logged, not yet answered by the primary */
    struct op *group;    /* appended, not yet durable */
    struct op *aborted;  /* the ABORT is appended, not yet durable */
    struct op *deferred; /* waiting for a directory rename, or for a checkpoint */
    struct op *renaming; /* waits until all earlier changes are durable */
    bool rename_asks;    /* request that flush after the group is applied */
    struct wait *waits;
    struct locate *locates; /* wait for changes in progress */
    struct stage_left *stages;
    bool is_broken;

    uint64_t full_until_ms; /* retry time after no space for a new segment; 0: not full */
    bool lacks_room;        /* for new content, when the group began */

    uint64_t checkpoint_seq; /* of the last checkpoint */
    bool is_checkpointing;   /* a checkpoint is in progress */
    bool has_maps;           /* its maps are written */
    uint64_t pending_seq;    /* its last change */
    uint64_t pending_segment, pending_position;
    bool is_finishing; /* the supervisor waits for the last checkpoint */
    uint64_t dirty_ms; /* when the first change after the last checkpoint was logged */

    bool has_unknown_maps; /* a map may name files for which no target could be asked */
    struct settling settling;
    struct scanning scanning; /* of the primary */
    struct remedies remedies;
    struct verifying verifying;
    uint64_t scans;
    bool has_new_findings; /* since the last commit */
    struct watched_folder *folders;
    bool awaits_commit; /* a checkpoint is due, and no row settles before its end */
    struct journal_health health;
    struct node node;
    struct reload reload;
    struct rollback rollback;
    struct offload offload;
    struct migration migration;
    struct redo *redo; /* the recovery in progress, or NULL */
};

/* journal.c */
void journal_break(struct journal *, const struct report *);
void journal_touch(struct journal *); /* the catalog has news for the next checkpoint */
void journal_commit_soon(struct journal *);
void journal_repair_primary(struct journal *, const char *path);
/* The primary has every change up to this seq. Changes in progress have higher numbers. */
uint64_t journal_done_seq(const struct journal *);
/* Answer a request that is no change. The report's text goes to the client, also after DONE. */
void journal_answer(struct journal *, uint64_t request, enum outcome, const struct report *);

/* limits.c */
void limits_load(struct journal *, unsigned backup);
void limits_save(struct journal *, unsigned backup);
void limits_send(struct journal *, unsigned backup); /* a TUNE */
void limits_follow_clock(struct journal *, unsigned backup);
void limits_committed(struct journal *);
uint64_t limits_answer(struct journal *); /* returns the next due time */
void limits_close(struct journal *);
void on_set_limit(void *, struct envelope *);
bool limits_is_paused(const struct journal *, unsigned backup);
/* Why the limits delay changes, in the report; or "". */
const char *limits_reason(const struct journal *, unsigned backup, struct report *);

/* group.c */
void group_commit(struct journal *);
uint64_t group_due_ms(const struct journal *);
/* True if the failure was only no space for the next segment. The journal can continue. */
bool journal_is_full(const struct journal *, const struct report *);
void journal_append_abort(struct journal *, const struct op *);

/* changes.c */
void op_free(struct op **);
void op_set_attributes(struct op *, struct view);
struct view op_attributes(const struct op *);
void on_commit(void *, struct envelope *);
void op_decrypt_attributes(const struct journal *, const struct op *, struct attributes *);
void change_apply(struct journal *, struct op *); /* after its record is durable */
void ask_rename(struct journal *);
void changes_submit(struct journal *, struct op *take); /* as after a COMMIT */
void changes_refuse_deferred(struct journal *, const struct report *);
bool journal_has_less_room(const struct journal *, uint64_t bytes);
void changes_resume(struct journal *); /* deferred changes may get their records now */
void journal_keep_stage(struct journal *, uint64_t seq, const char *path);
/* Write the stable ids of `targets`, 4 bytes each, little-endian. Returns the number of bytes. */
size_t journal_ids(const struct journal *, uint64_t targets, char *ids);
/* Convert stable ids to a set of backups. Ids that are not configured are ignored. */
uint64_t journal_targets(const struct journal *, struct view ids);

/* rows.c */
void rows_note(struct journal *, const struct op *);      /* the primary has applied the change */
void rows_doubt(struct journal *, const struct op *);     /* the primary has refused the change */
void rows_doubt_path(struct journal *, const char *path); /* take the primary's state as the row */
bool rows_have(struct journal *, const struct op *);      /* recovery: the rows show the change */
void rows_expect(struct journal *, const struct op *); /* before the primary applies the change */
void rows_note_touched(struct journal *, const char *path, uint64_t seq, uint64_t mtime_ns);
void rows_renew(struct journal *, struct catalog_row); /* a new position, after its parents */
/* The recorded version of a file. Unknown if the row is doubted, or has no hash. */
struct fingerprint row_fingerprint(const struct catalog_row *);
/* The same by path. Also unknown during a change of the path. */
struct fingerprint rows_wanted(struct journal *, const char *path);

/* scan.c */
void scan_open(struct journal *);
/* Give the released file a row with these plain attributes, unless its row fits. */
void scan_note_released(struct journal *, const struct catalog_redirected *,
    struct view attributes);
bool scan_is_incomplete(struct catalog *); /* some directories could not be listed */

/* settle.c */
void settle_soon(struct journal *);
uint64_t settle_work(struct journal *); /* returns the next due time */
void on_inspected(void *, struct envelope *);

/* rollback.c */
void rollback_note_primary(struct journal *); /* before the flush of a checkpoint */
enum outcome rollback_commit(struct journal *, struct report *); /* after that flush */

/* checkpoint.c */
void on_finish(void *, struct envelope *);
void checkpoint_consider(struct journal *);
void checkpoint_begin(struct journal *);
bool checkpoint_is_overdue(const struct journal *); /* new changes must wait for its end */

/* recovery_open.c */
enum outcome recovery_open(struct journal *, const struct journal_args *, struct report *);

/* recovery.c */
void recovery_checkpointed(struct journal *);
void recovery_close(struct journal *);

/* recovery_open.c */
void recovery_note_stop(struct journal *); /* after the last checkpoint of a stop */

/* redirected.c */
void redirected_open(struct journal *);
/* Finds a released file whose content is only on backups that are not configured. */
struct unreachable {
    char uri[URI_BYTES_MAX + 1], backups[REPORT_TEXT_BYTES / 2];
};
bool redirected_find_unreachable(struct journal *, struct unreachable *);
/* Update the table of redirected files for a change that the primary has applied. */
void redirected_note(struct journal *, const struct op *);
/* A failed change may have left a file at a released path. */
void redirected_doubt(struct journal *, const char *path);
/* Generate an id for content without a change number: new, and above every seq. */
uint64_t content_id_generate(struct journal *);
uint64_t content_id_now(void); /* above every id generated so far */
/* Process the recalls that waited for the end of a checkpoint. */
void redirected_catch_up(struct journal *);
/* Check that the file has not changed since the RELEASE was requested, and add the keepers to `op`. */
enum outcome redirected_check(struct journal *, struct op *, struct report *);
/* Before and after a rename; see redirect/crossing.c. */
enum outcome crossing_check(struct journal *, const struct op *, struct report *);
void crossing_note(struct journal *, const struct op *);
void locates_answer(struct journal *); /* at the end of each turn */
void locates_free(struct journal *);
void on_locate(void *, struct envelope *);
void on_recall(void *, struct envelope *);

/* maps.c */
enum map_state {
    MAP_IS_CURRENT,
    MAP_IS_OLD,
    MAP_IS_FROZEN, /* may have information that exists nowhere else */
};
void map_changes(struct journal *, const char *path); /* a released file came or went */
/* Like map_changes, but without a journal record: write the map only after the catalog commits. */
void map_loses(struct journal *, const char *path);
void maps_moved(struct journal *, const char *path, const char *to); /* of a directory */
bool map_is_frozen(const struct journal *, const char *directory);
void map_freeze(struct journal *, const char *directory); /* keep the map unchanged in this run */
bool maps_are_current(struct catalog *);
bool maps_write(
    struct journal *); /* before the last flush of a checkpoint; false: no map to write */
void maps_open(struct journal *);
/* Call before a checkpoint commits: record the maps that are not up to date. */
void maps_commit(struct journal *);
void maps_committed(struct journal *);
enum map_state map_state(struct journal *, const char *directory); /* at the last checkpoint */
void map_write_later(struct journal *, const char *directory);
void maps_free(struct journal *);

/* offload.c */
void offload_soon(struct journal *);
uint64_t offload_work(struct journal *); /* returns the next due time */
/* `store` is 0 for the primary, else 1 + the index of the backup. False: no task has that number. */
bool offload_answered(struct journal *, uint64_t store, const struct message_result *);
void offload_lose_backup(struct journal *, unsigned backup); /* its tasks fail */
bool offload_is_pruning(const struct journal *, unsigned backup);
void offload_free(struct journal *);
void offload_forget_backups(struct journal *); /* their tasks and backoffs, as at a start */
void offload_recall(struct journal *, const struct op *);
void offload_change_disk(struct journal *, unsigned backup); /* the backup has another id */

/* garbage.c */
void garbage_committed(struct journal *);
/* Remove the primary's file at a released path. Retries as often as necessary. */
void garbage_tidy(struct journal *, const char *path, uint64_t content_id);

/* migrate.c */
bool migrate_is_wished(struct catalog *); /* a migration has begun, and is not complete */
void migrate_open(struct journal *);
void migrate_close(struct journal *);
void migrate_commits(struct journal *); /* before a checkpoint commits */
void migrate_committed(struct journal *);
void on_migrate(void *, struct envelope *);
uint64_t migrate_work(struct journal *); /* returns the next due time */
/* extras.c */
void extras_found(struct journal *, unsigned backup, const char *path, uint64_t size,
    bool is_directory);
void extras_hold(struct journal *, unsigned backup, const char *path, uint64_t size);
/* True if a change of the path is in progress, so the final state is unknown. */
bool journal_is_changing(const struct journal *, const char *path);
enum outcome extras_prune(struct journal *, struct view backup, uint64_t *files, struct report *);

/* reload.c */
void on_reconfigure(void *, struct envelope *);
void on_reconfigured(void *, struct envelope *);
void reload_committed(struct journal *); /* after a checkpoint, before redirected_catch_up() */
uint64_t reload_renumber(const struct journal *, uint64_t set); /* of backups */
void reload_replan(struct journal *, struct op *); /* the op follows the old configuration */

/* survey.c */
void on_status_request(void *, struct envelope *);
void on_gather(void *, struct envelope *);
void on_prune_files(void *, struct envelope *);
void on_retry_paths(void *, struct envelope *);

#endif
