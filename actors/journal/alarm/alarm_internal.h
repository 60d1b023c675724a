#ifndef ACTORS_JOURNAL_ALARM_ALARM_INTERNAL_H
#define ACTORS_JOURNAL_ALARM_ALARM_INTERNAL_H

/* alarm_internal - the state of one folder's alarm. A file is *young* if the snapshot lacks its content. */

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/alarm/bursts.h"
#include "actors/journal/alarm/hash_counts.h"

#include <string.h>

/* The catalog has only the head and the `taken` counts. A scan of the rows finds the rest. */
struct daily_snapshot {
    struct snapshot_head {
        uint64_t taken_ns; /* 0: there is no snapshot */
        uint64_t is_provisional, count;
        uint64_t excludes; /* their digest */
    } head;
    struct hash_counts counts;
    uint64_t files, lost, present_files;
    uint64_t unhashed;        /* rows of the last scan; each may be one of the lost files */
    uint64_t unsaved_changes; /* by files that have grown or changed folders */
    bool is_counted, is_scanning, renews, renews_provisionally;
    char after[PATH_BYTES_MAX + 1]; /* the scan has passed this path */
};

/* The numbers that saved.c keeps. */
struct alarm_state {
    struct bursts bursts;
    uint64_t since_ns; /* the time of the first undo; it outlasts the alarm, see ledger_is_undo() */
    uint64_t undo_ns, overwrites, until_ns; /* as in struct undo, without the moment */
    uint64_t
        slow_ns; /* the undo of a slow attack, until it starts; every loss then belongs to it */
    uint64_t first_overwrites; /* awaited losses of the first undo that are no removals */
    uint64_t lacks_ledger;
    uint64_t ended_ns, is_accepted; /* the last alarm; until alarm_note_current() */
    uint64_t unswept;               /* losses that the ledger has gained since its last sweep */
};

struct alarm {
    struct alarm *next;
    const char *path;
    char *const *excludes;
    uint64_t excludes_digest;
    bool is_off, is_loaded;
    uint64_t large_ms;    /* since when a large loss waits for its undo; or 0 */
    uint64_t changed_seq; /* the folder's last change */
    struct alarm_state state, saved_state;

    uint64_t awaited; /* the losses of the ledger that the alarm waits for */
    struct loss_plan plan;
    bool is_plan_current;
    uint64_t replan_ms; /* an outdated plan stays until then */
    uint64_t tried_ns;  /* somebody has asked for the files of this undo */

    struct daily_snapshot snapshot;
};

/* The context of a visit of rows or losses. */
struct alarm_visit {
    struct journal *journal;
    struct alarm *alarm;
};

/* Return the start of a content's hash, by which the snapshot knows it. 0: it has no hash. */
static inline uint64_t
digest_of(const uint8_t hash[CONTENT_HASH_BYTES])
{
    uint64_t digest;

    memcpy(&digest, hash, sizeof digest);
    return digest;
}

/* plan.c */
void alarm_make_plan(struct journal *, struct alarm *); /* also counts `awaited` */

/* moves.c */
void moves_note_upload(struct journal *, struct alarm *, const uint8_t *hash); /* once counted */
bool moves_follow(struct journal *, struct alarm *); /* false: a scan has to end first */

/* snapshot.c; also alarm_begin() and alarm_renew_snapshot() */
void alarm_scan_slice(struct journal *, struct alarm *);
void alarm_clear(struct alarm *); /* drop the snapshot and the bursts, but only in memory */
bool alarm_counts(const struct alarm *, const char *path); /* it is inside, and not excluded */
void alarm_count_file(struct alarm *, const char *path, const uint8_t *hash, int32_t change);
bool alarm_has_large_loss(const struct alarm *);
/* Until a scan has ended, this guesses that the snapshot's files are present. */
struct hash_count snapshot_count(const struct daily_snapshot *, const uint8_t *hash);
void snapshot_adjust(struct daily_snapshot *, const uint8_t *hash, int32_t taken, int32_t present);
uint64_t snapshot_lost(const struct daily_snapshot *);
bool snapshot_is_large(const struct daily_snapshot *, uint64_t lost, uint64_t young);

/* ledger.c; also alarm_add_loss() */
void ledger_note_loss(struct journal *, struct alarm *, const struct catalog_loss *);
void ledger_note_directory(struct journal *, struct alarm *, const struct catalog_row *,
    uint64_t lost_ns);
void ledger_note_held(struct journal *, struct alarm *, const uint8_t *hash);
void ledger_note_back(struct journal *, struct alarm *, const struct catalog_loss *);
bool ledger_is_undo(struct journal *, struct alarm *, const char *path, const uint8_t *hash);
/* Wait for each path's first loss from a minute before `undo_ns` until `until_ns`. */
void ledger_await(struct journal *, struct alarm *, uint64_t undo_ns, uint64_t until_ns);
void ledger_give_up(struct journal *, struct alarm *); /* wait for none of its losses, ever */
uint64_t ledger_first_loss_ns(struct journal *, struct alarm *); /* of the snapshot; or 0 */
void ledger_sweep(struct journal *, struct alarm *);             /* if it has grown too much */

/* keyed.c: call before the ledger looks for this content. */
void ledger_learn_hash(struct journal *, const struct alarm *, const uint8_t *hash);

/* saved.c; also alarm_lost_files() */
void alarm_save_lost_files(struct journal *, const struct alarm *, uint64_t lost);
void alarm_load(struct journal *, struct alarm *);
void alarm_save(struct journal *, struct alarm *);

#endif
