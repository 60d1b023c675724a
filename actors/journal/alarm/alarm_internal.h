#ifndef ACTORS_JOURNAL_ALARM_ALARM_INTERNAL_H
#define ACTORS_JOURNAL_ALARM_ALARM_INTERNAL_H

/*
 * alarm_internal - the state of one folder's alarm; alarm.h has the idea.
 *
 * The number of present files for each hash lives only in memory. A scan of the rows finds it, and
 * every change then updates it.
 *
 * A file is *young* if the snapshot lacks its content, and a *burst* is a run of removals and
 * overwrites (bursts.h).
 */

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/alarm/hash_counts.h"
#include "actors/journal/alarm/lost_hashes.h"

#include <string.h>

#define ALARM_DAY_NS (UINT64_C(86400) * 1000000000)

enum { SLICE_ROWS = 512 }; /* read at a time, so that a large folder delays no write */

struct snapshot_head {
    uint64_t taken_ns, is_provisional, count;
    uint64_t excludes; /* their digest */
};

struct alarm {
    struct alarm *next;
    const char *path;
    char *const *excludes;
    uint64_t excludes_digest;
    bool is_loaded;
    uint64_t large_ms;    /* since when the loss is large; or 0 */
    uint64_t changed_seq; /* the folder's last change */

    struct snapshot_head head; /* taken_ns 0: there is no snapshot */
    struct hash_counts taken;
    int32_t *present; /* the present files for each entry of `taken`; NULL before the first scan */
    uint64_t files, lost;
    uint64_t present_files;   /* young ones, too */
    uint64_t unhashed;        /* rows of the last scan; each may be one of the lost files */
    uint64_t unsaved_changes; /* of `taken`, by files that have grown or changed folders */
    bool may_miss_copies; /* `taken` has changed since the last scan; see follow() in damage.c */
    struct bursts bursts, saved_bursts;
    struct lost_hashes overwritten; /* young files, if the worst or the latest burst has hit them */
    struct lost_hashes removed; /* lost contents of the snapshot, unless they were overwritten */
    bool has_unsearched_removals;
    struct lost_hashes accepted; /* contents that the folder may have again; see alarm_accept() */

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

struct loss {
    bool is_known;        /* false until the first scan after alarm_begin() has ended */
    uint64_t lost, young; /* `young` of the lost files are not in the snapshot */
    bool is_large;
};

/* Return the start of a content's hash, by which we know that content. 0: it has no hash. */
static inline uint64_t
digest_of(const uint8_t hash[CONTENT_HASH_BYTES])
{
    uint64_t digest;

    memcpy(&digest, hash, sizeof digest);
    return digest;
}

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
/* Return the part of a file's path below the folder. NULL: the file is outside, or excluded. */
const char *alarm_counted_part(const struct alarm *, const char *path);
/* Return the number of present files with a content of the snapshot. Before the first scan, guess. */
int32_t alarm_present_files(const struct alarm *, const struct hash_count *taken);
uint64_t alarm_lost_from_snapshot(const struct alarm *);
struct loss alarm_count_loss(const struct alarm *); /* including the young files */
/* Count a file that comes (+1) or goes (-1). */
void alarm_count_file(struct alarm *, const char *path, const uint8_t *hash, int32_t change);
/* Let a grown file of the snapshot count with its new content. A young copy of it stays young. */
void alarm_count_growth(struct alarm *, uint64_t old_digest, uint64_t new_digest);
/* Drop a removed content from the snapshot, because another folder has it now. */
void alarm_count_move(struct alarm *, uint64_t digest);
/* Add the files that have come from another folder's snapshot. They are counted as present already. */
void alarm_count_arrivals(struct alarm *, struct hash_counts *arrivals);
/* Tell the bursts how many files are lost now. */
void alarm_update_bursts(struct alarm *, bool is_removal);

/* saved.c; also alarm_lost_files() */
void alarm_save_lost_files(struct journal *, const struct alarm *, uint64_t lost);
uint64_t alarm_saved_snapshot_ns(struct journal *, const struct alarm *); /* also another node's */
void alarm_load_bursts(struct journal *, struct alarm *);
void alarm_save(struct journal *, struct alarm *);

#endif
