#ifndef ACTORS_JOURNAL_RECOVERY_INTERNAL_H
#define ACTORS_JOURNAL_RECOVERY_INTERNAL_H

/*
 * The state of a recovery, shared by
 *
 *     recovery_open.c  opens the catalog, the queues and the journal
 *     recovery.c       replays the journal
 *     takeover.c       takes over files that the catalog does not know
 *     takeover_map.c   takes over OpenViking's redirected files
 */

#include "actors/journal/journal_internal.h"
#include "actors/openviking/metafile.h"

struct again;
struct noted;

struct redo {
    struct again *found;   /* PROMISE records, in seq order */
    struct again *pending; /* PENDING records, in order: paths found wrong at a backup */
    struct noted *noted;
    size_t noted_count, noted_room;
    uint64_t begin_seq; /* the first change to repeat on the primary */
    uint64_t left;      /* applies not yet answered */
    uint64_t redone;
    uint64_t first_own; /* earlier own changes belong to the takeover, and may fail */
    uint64_t clearing;  /* the last attempt, which removes old stages; else 0 */
    bool forgot;        /* the catalog is new, but the journal is not */
    bool has_stubs;     /* the stubs are loaded into the primary */
    bool is_restored;   /* the primary is a copy of a backup: stages are gone */
    bool is_stopped;    /* a repeated change failed: the program ends */
    uint64_t last_seq;  /* in the journal; the catalog may be older */
};

/* A wal_open visitor that keeps a record. The context is the journal. */
enum outcome recovery_read(void *context, const struct wal_record *, struct report *);
/*
 * Is every path of the backup equal to the primary's, or pending? The catalog stores these numbers.
 */
enum whole {
    MAY_BE_WHOLE,
    IS_WHOLE,
    IS_NOT_WHOLE, /* the backup has missed changes */
    LEAVES_OLDER, /* the backup does not get older files; they are only counted */
};
enum outcome recovery_set_whole(struct journal *, unsigned backup, enum whole, struct report *);
enum outcome recovery_doubt_whole(struct journal *, unsigned backup, struct report *);
/* The steps for the backups, at a start and at a reload.  A backup needs its name first. */
void recovery_open_queues(struct journal *);
enum outcome recovery_name_backup(struct journal *, unsigned backup, struct report *);
enum outcome recovery_know_backup(struct journal *, unsigned backup, struct report *);
void recovery_open_queue(struct journal *, unsigned backup);
enum outcome recovery_retire_others(struct journal *, struct report *);
void recovery_compare(struct journal *, unsigned backup); /* if necessary */
/* After all records are read: enqueue pending changes, and repeat changes on the primary. */
enum outcome recovery_begin(struct journal *, struct report *);

/* After the repeated changes: scan the primary, if a scan is expected. */
enum outcome scan_primary(struct journal *, struct report *);

/* The backups must have ids.  `since` as in journal_args. */
enum outcome take_over(struct journal *, const struct metafile_home *primary, uint64_t since,
    struct report *);
/*
 * Take over the maps, directory by directory, also for directories without a map.
 * is_foreign: OpenViking may have written the maps.
 */
struct maps;
struct maps *maps_take_over_begin(struct journal *, const struct metafile_home *primary,
    bool is_foreign);
enum { HAS_MAP = 1, HAS_LOST = 2 }; /* the directory has MAP_NAME, LOST_MAP_NAME */
void maps_take_over(struct maps *, const char *directory, unsigned found);
bool maps_take_over_end(struct maps **); /* false: the next start must try again */

#endif
