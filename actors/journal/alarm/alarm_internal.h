#ifndef ACTORS_JOURNAL_ALARM_ALARM_INTERNAL_H
#define ACTORS_JOURNAL_ALARM_ALARM_INTERNAL_H

/*
 * alarm_internal - the state of one folder's alarm; alarm.h has the idea.
 *
 * The number of present files for each hash lives only in memory. A scan of the rows finds it, and
 * every change then updates it. A file is *young* if the snapshot lacks its content.
 */

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/alarm/bursts.h"
#include "actors/journal/alarm/hash_counts.h"

#include <string.h>

constexpr uint64_t ALARM_DAY_NS = 1440 * BURST_PAUSE_NS;
constexpr size_t SLICE_ROWS = 512; /* read at a time, so that a large folder delays no write */

struct snapshot_head {
    uint64_t taken_ns, is_provisional, count;
    uint64_t excludes; /* their digest */
};

/* The numbers that saved.c keeps. */
struct alarm_state {
    struct bursts bursts;
    uint64_t since_ns; /* the time of the first undo; it outlasts the alarm, see ledger_is_undo() */
    uint64_t undo_ns, overwrites, until_ns; /* as in struct undo, without the moment */
    uint64_t
        slow_ns; /* the undo of a slow attack, until it starts; every loss then belongs to it */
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

    struct snapshot_head head; /* taken_ns 0: there is no snapshot */
    struct hash_counts taken;
    int32_t *present; /* the present files for each entry of `taken`; NULL before the first scan */
    uint64_t files, lost;
    uint64_t present_files;   /* young ones, too */
    uint64_t unhashed;        /* rows of the last scan; each may be one of the lost files */
    uint64_t unsaved_changes; /* of `taken`, by files that have grown or changed folders */
    bool may_miss_copies; /* `taken` has changed since the last scan; see follow() in damage.c */
    bool has_unsearched_removals;

    struct move_search {
        bool runs, has_found;
        bool was_in_vain; /* it has just ended, so the loss is real */
        size_t folders_done;
        char after[PATH_BYTES_MAX + 1];
    } search;

    struct snapshot_scan {
        bool runs, renews, is_provisional;
        char after[PATH_BYTES_MAX + 1];
        struct hash_counts found;
        uint64_t unhashed;
    } scan;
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
void moves_note_upload(struct journal *, struct alarm *, const struct op *); /* after its count */
/* Return true if no removed file can be in another folder. Otherwise, search for them. */
bool moves_are_followed(struct journal *, struct alarm *);
void moves_search_slice(struct journal *, struct alarm *);

/* snapshot.c */
void alarm_scan_slice(struct journal *, struct alarm *);
void alarm_clear(struct alarm *); /* drop the snapshot and the bursts, but only in memory */
/* Return false if there is no snapshot, or it has other excludes: those files would seem lost. */
bool alarm_has_snapshot(const struct alarm *);
bool alarm_counts(const struct alarm *, const char *path); /* it is inside, and not excluded */
/* Return the number of present files with a content of the snapshot. Before the first scan, guess. */
int32_t alarm_present_files(const struct alarm *, const struct hash_count *taken);
uint64_t alarm_lost_from_snapshot(const struct alarm *);
/* Return true if so many files of the snapshot, and so many young ones, are a large loss. */
bool alarm_is_large(const struct alarm *, uint64_t lost, uint64_t young);
bool alarm_has_large_loss(const struct alarm *);
/* Count a file that comes (+1) or goes (-1). */
void alarm_count_file(struct alarm *, const char *path, const uint8_t *hash, int32_t change);
/* Let a grown file of the snapshot count with its new content. A young copy of it stays young. */
void alarm_count_growth(struct alarm *, uint64_t old_digest, uint64_t new_digest);
/* Drop a removed content from the snapshot, because another folder has it now. */
void alarm_count_move(struct alarm *, uint64_t digest);
/* Add the files that have come from another folder's snapshot. They are counted as present already. */
void alarm_count_arrivals(struct alarm *, struct hash_counts *arrivals);

/* ledger.c; also alarm_add_loss() */
void ledger_note_loss(struct journal *, struct alarm *, const struct catalog_loss *);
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
