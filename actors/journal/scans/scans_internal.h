#ifndef ACTORS_JOURNAL_SCANS_SCANS_INTERNAL_H
#define ACTORS_JOURNAL_SCANS_SCANS_INTERNAL_H

/*
 * scans_internal - the state that the files in scans.h share. A *remedy* repairs the file of a
 * finding, or adopts it as a new version. A client's *run* is one `knarr verify`.
 */

#include "actors/encryption/root_keys.h"
#include "actors/journal/scans/scans.h"
#include "actors/scan/scan.h"

/* The scans of one place. */
struct scanning {
    enum scan_purpose { NO_SCAN, FIRST_SCAN, SCHEDULED_SCAN, FAILOVER_SCAN, ASKED_SCAN } running;
    uint64_t key_set;          /* the root keys, if this scan reads all headers; else 0 */
    bool has_other_keys;       /* this scan has met a file that may lack the current key */
    struct message_scan order; /* of the newest scan, without `after` and `top` */
    char after[PATH_BYTES_MAX + 1];
    char top[PATH_BYTES_MAX + 1]; /* of a partial scan; else "" */
    bool ends_fill;               /* the scan began after the first pass of the backup */
    enum { NO_REMEDIES, ASKED_REMEDIES, OWN_REMEDIES } wanted;
    uint64_t received_ms;   /* by journal_listening_ms() */
    uint64_t failed_ms;     /* 0: a scan has made progress since */
    uint64_t failover_ms;   /* when that scan is due; 0: not planned yet; UINT64_MAX: never */
    uint64_t due_ms, epoch; /* for the next check of the schedule */

    struct asked_scan {
        bool is_open, is_bucket, has_old_kit;
        enum scan_depth depth; /* at this place */
        uint64_t files, bytes, keys[KEY_COUNTS];
        uint64_t plain_files, plain_versions, plain_extras; /* in an encrypted place */
        uint64_t old_history;                               /* as in VERIFIED */
        char worker_config[256];                            /* as in SCANNED */
        struct report unseen;
    } asked;
};

/* A pass over the findings of one place. */
struct remedies {
    bool is_on;
    unsigned place;
    struct catalog_finding last;
    bool is_asked, adopts; /* by a VERIFY */
};

struct verifying {
    uint64_t run; /* as in VERIFY; 0: no client waits */
    enum scan_depth depth;
    enum verify_work work;
    char tree[PATH_BYTES_MAX + 1];      /* "/": all paths */
    uint64_t backups;                   /* the set that takes part */
    bool skips_primary, spares_buckets; /* as in VERIFY */
    uint64_t epoch, position;           /* of the journal and the catalog, when the work began */
    uint64_t began_ms, worked_ms;
    uint64_t asked_ms; /* by journal_listening_ms() */
    bool has_saved;    /* the work has asked for its checkpoint */
    bool is_busy;      /* in the last answer */
};

struct scans {
    struct scanning places[1 + BACKUPS_MAX];
    uint64_t count;    /* for the tickets */
    uint64_t opened_s; /* since the epoch; for a leader, the time of its election */
    struct remedies remedies;
    struct verifying verifying;
    bool may_give_up; /* the missing files, in the next checkpoint */
};

static inline struct scanning *
scanning_of(struct journal *self, unsigned place)
{
    return &self->scans->places[place];
}

/* scans.c */
void scan_ask(struct journal *, unsigned place); /* for the client's run */
void scan_give_up(struct journal *, unsigned place, const char *reason);
/* Like catalog_row_get(), but for what this place may know. */
bool place_row_get(struct journal *, unsigned place, const char *path, struct catalog_row *);

/* former_history.c: count a file that an audit has seen there. */
void history_count_key(struct journal *, const struct message_seen *);

/* remedies.c */
enum outcome remedies_adopt(struct journal *, struct report *);
bool remedies_are_busy(struct journal *);
void remedies_work(struct journal *);

#endif
