#ifndef ACTORS_RECOVERY_INTERNAL_H
#define ACTORS_RECOVERY_INTERNAL_H

/*
 * A recovery under way, shared by
 *
 *     recovery_open.c   what a start opens
 *     recovery.c        what it finds in the journal, and does about it
 *     adopt.c           what it takes over from OpenViking
 *     adopt_map.c       and of redirected files
 */

#include "actors/journal_internal.h"
#include "actors/sidecar.h"

struct again;
struct noted;

struct redo {
    struct again *found; /* in seq order, as they were read */
    struct again *owed;  /* likewise: what was found wrong at a backup */
    struct noted *noted;
    size_t noted_count, noted_room;
    uint64_t begin_seq; /* the first to be done again on the primary */
    uint64_t left;      /* applies not yet answered */
    uint64_t redone;
    uint64_t clearing;          /* all is done but this attempt, which removes old stages; or 0 */
    bool returned[BACKUPS_MAX]; /* nobody knows what they have: they are compared as a whole */
    bool forgot;                /* the catalog is new, and the journal is not */
    bool has_stubs;             /* the primary knows those that there are */
    bool is_restored;           /* the primary is a copy of a backup: stages are gone */
    bool is_stopped;            /* one of them failed: the program ends */
    uint64_t last_seq;          /* in the journal; the catalog may not know it yet */
    uint64_t least_seq;         /* OpenViking used those before */
    uint64_t foretold_seq;      /* as the global state has it; 0: it has none */
};

/* A wal_open visitor: keeps a record, with the journal as its context. */
enum outcome recovery_read(void *context, const struct wal_record *, struct report *);
/* Is all that the backup has what the primary has, or owed to it?  The catalog has these numbers. */
enum whole {
    MAY_BE_WHOLE,
    IS_WHOLE,
    IS_NOT_WHOLE, /* it did not receive what was written */
    LEAVES_OLDER, /* files that were there before: they are counted */
};
enum outcome recovery_set_whole(struct journal *, unsigned backup, enum whole, struct report *);
enum outcome recovery_doubt_whole(struct journal *, unsigned backup, struct report *);
/* Once all is read: what backups are owed, and what the primary is to do again. */
enum outcome recovery_begin(struct journal *, struct report *);

/* Once the backups have their ids: what OpenViking says that they lack is in the catalog. */
enum outcome adopt(struct journal *, const struct sidecar_home *primary, struct report *);
/*
 * The .redirect.json of one directory after the other; of one that has none, too.  The catalog may
 * be behind: the journal has changes that it does not know yet.
 */
struct maps;
struct maps *maps_adopt_begin(struct journal *, const struct sidecar_home *primary, bool is_behind);
/* By its log OpenViking has changed this name in the directory that comes next. */
void maps_adopt_changed(struct maps *, const char *name);
void maps_adopt(struct maps *, const char *directory, bool is_there);
bool maps_adopt_end(struct maps **); /* false: the next start is to try again */
/* Before anything is promised: the next number is known. */
void adopt_number(struct journal *, const struct sidecar_home *primary);

#endif
