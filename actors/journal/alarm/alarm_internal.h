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
#include "actors/journal/alarm/overwritten.h"

#include <string.h>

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
    uint64_t large_ms; /* since when the loss is large; or 0 */

    struct snapshot_head head; /* taken_ns 0: there is no snapshot */
    struct hash_counts taken;
    int32_t *present; /* the present files for each entry of `taken`; NULL before the first scan */
    uint64_t files, lost;
    uint64_t present_files; /* young ones, too */
    uint64_t unhashed;      /* rows of the last scan; each may be one of the lost files */
    uint64_t unsaved_growths;
    bool may_miss_copies; /* a file has grown since the last scan; see follow() in damage.c */
    struct bursts bursts, saved_bursts;
    struct overwritten overwritten;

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

/* snapshot.c */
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

/* saved.c; also alarm_lost_files() */
void alarm_save_lost_files(struct journal *, const struct alarm *, uint64_t lost);
uint64_t alarm_saved_snapshot_ns(struct journal *, const struct alarm *); /* also another node's */
void alarm_load_bursts(struct journal *, struct alarm *);
void alarm_save(struct journal *, struct alarm *);

#endif
