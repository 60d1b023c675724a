#ifndef BACKENDS_PLACE_JUDGE_H
#define BACKENDS_PLACE_JUDGE_H

/*
 * judge - decide whose files are at a place.
 *
 * Pure functions compare the known state with the marker that was found (marker.h). The result is a
 * verdict and a message for the operator.
 *
 *     knarr never writes to a place that is not its own.
 *
 * A backup calls judge_backup() when opening the place. A start calls judge_primary()
 * before opening the journal. docs/users/disks.md has both tables.
 */

#include "backends/place/place.h"
#include "base/limits.h"

enum { OTHER_DISKS_MAX = 16 };

/* The facts about all places. Each backup has its own copy. */
struct known_places {
    struct marker primary; /* includes the life of this run; no id: the primary has no marker */
    unsigned count;        /* configured backups */
    struct known_place {
        char name[MARKER_NAME_BYTES];
        char id[PLACE_ID_BYTES]; /* from the catalog; "": no place was seen yet */
        bool may_be_marked;      /* the backup is older than the catalog, which lacks the id */
    } backups[BACKUPS_MAX];
    char other_disks[OTHER_DISKS_MAX][PLACE_ID_BYTES]; /* accepted earlier under the judged name */
};

enum verdict {
    IS_OURS,     /* use the place */
    IS_NEW,      /* take the place: write the marker and inform the journal */
    IS_AWAY,     /* do not read or write the place; the report has the reason */
    IS_AHEAD,    /* like IS_AWAY, but the primary may get the newer files */
    IS_PROMOTED, /* like IS_AWAY, and this server must take no more changes */
};

/* `has_others`: the place has files that belong neither to knarr nor to a mirror of the primary. */
enum verdict judge_backup(const struct known_places *, unsigned backup, const char *where,
    const struct place *, bool has_others, struct report *);

/* Returns REFUSED, with the sentence for IS_PROMOTED. */
enum outcome judge_replaced(const char *backup, struct report *);

/* The facts about the primary that a start knows. */
struct known_primary {
    bool is_known;           /* a server of this workspace ran before */
    char id[PLACE_ID_BYTES]; /* "": the primary had no marker, as in memory */
    uint64_t life;           /* of the last run */
    uint64_t next_life;      /* of a start that may have been interrupted; else equal to life */
    uint64_t last_seq;       /* the end of the journal */
    uint64_t least_seq;      /* the files had this change at the last checkpoint */
};

enum primary_verdict {
    GO_ON,
    BEGIN,     /* a new workspace: an empty place */
    TAKE_OVER, /* a new workspace, with existing files */
    REBUILD,   /* the files are ours, but the workspace has no record of them */
    SET_ASIDE, /* like REBUILD, but the workspace has records older than the files */
    STOP,      /* nothing was changed; the report has the reason */
};

enum primary_verdict judge_primary(const struct known_primary *, const char *where,
    const struct place *, struct report *);

/* Returns REFUSED: the workspace is new and empty, but this backup has files. */
enum outcome judge_beginning(const char *where, const char *backup, const struct marker *,
    struct report *);

#endif
