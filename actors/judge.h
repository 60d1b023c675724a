#ifndef ACTORS_JUDGE_H
#define ACTORS_JUDGE_H

/*
 * judge - whose files are at this place?  Pure functions: what is known and what was found make a
 * verdict, and the sentence that the operator reads.
 *
 *     knarr never writes to a place that is not its own.
 *
 * judge_backup() is asked by the backup's store when it opens the place, judge_primary() by a start
 * before the journal is opened.  docs/OPERATIONS.md has both tables.
 */

#include "actors/place.h"
#include "conf/conf.h"

/* What a store has to know of all places.  Each store has its own copy. */
struct known_places {
    struct marker primary; /* with the life of this run; no id: it keeps no marker */
    unsigned count;        /* backups that are configured */
    struct known_place {
        char name[MARKER_NAME_BYTES];
        char id[PLACE_ID_BYTES]; /* as the catalog has it; "": no place was seen yet */
    } backups[BACKUPS_MAX];
};

enum verdict {
    IS_OURS,  /* go on */
    IS_NEW,   /* take it: the marker is to be written, and the journal to be told */
    IS_AWAY,  /* neither read nor write there; the report says why */
    IS_AHEAD, /* likewise, but the primary may get what is newer there */
};

/* `has_others`: files that neither knarr nor a mirror of the primary has. */
enum verdict judge_backup(const struct known_places *, unsigned backup, const char *where,
    const struct place *, bool has_others, struct report *);

/* What a start knows of the primary. */
struct known_primary {
    bool is_known;           /* a server of this workspace ran before */
    char id[PLACE_ID_BYTES]; /* "": an earlier release, which did not keep it */
    uint64_t life;           /* of the last run */
    uint64_t next_life;      /* of a start that may have been cut short; else the same */
    const char *backup;      /* a name for sentences: it may have the files; or NULL */
};

enum primary_verdict {
    GO_ON,
    BEGIN,     /* a new workspace: an empty place */
    TAKE_OVER, /* a new workspace, and files that were there before */
    REBUILD,   /* the files are ours, and nothing else is known of them */
    SET_ASIDE, /* likewise: what is known is older than the files */
    STOP,      /* nothing was changed; the report says why */
};

enum primary_verdict judge_primary(const struct known_primary *, const char *where,
    const struct place *, struct report *);

/* REFUSED: the workspace is new and empty, and this backup has files. */
enum outcome judge_beginning(const char *where, const char *backup, const struct marker *,
    uint64_t files, struct report *);

#endif
