#ifndef BACKENDS_PLACE_OWNERSHIP_H
#define BACKENDS_PLACE_OWNERSHIP_H

/*
 * ownership - decides whether a server may use the files that it finds at a place.
 *
 * Pure functions compare what the server remembers with the place's marker, the file that names its
 * owner and lists the runs of the server that it has seen (marker.h). The result is a decision, and
 * a message for the operator.
 *
 *     knarr never writes to a place that is not its own.
 *
 * A backup calls ownership_of_backup() when opening the place. A start calls
 * ownership_decide_start() before opening the journal. docs/reference/ownership.md has both tables.
 */

#include "backends/place/place.h"
#include "base/health/remedy.h"
#include "base/limits.h"

/* What the server remembers about its places. Each backup has its own copy. */
struct known_places {
    struct marker primary; /* includes this run; no id: the primary has no marker */
    unsigned count;        /* configured backups */
    struct known_place {
        char name[MARKER_NAME_BYTES];
        char id[PLACE_ID_BYTES]; /* from the catalog; "": no place was seen yet */
        /*
         * The backup is older than the catalog, so its place may have a marker although `id` is
         * empty.
         */
        bool may_be_marked;
        bool may_have_missing;  /* the last recovery did not read it, and reported missing files */
        bool is_narrow;         /* a worker knows that only of its own backup */
        uint64_t recovered_seq; /* as in PLACE_FACT */
    } backups[BACKUPS_MAX];
    bool has_left_cluster; /* other nodes may still use the places */
};

enum ownership {
    PLACE_OURS,     /* use the place */
    PLACE_NEW,      /* take the place: write the marker and inform the journal */
    PLACE_UNUSABLE, /* do not read or write the place; the report has the reason */
    PLACE_AHEAD,    /* unusable: it has changes that the primary lacks, and could recover */
    PLACE_PROMOTED, /* unusable: it is the primary now, so this server must take no changes */
};

/*
 * Decide whether a backup may use a place. `has_others`: the place has files that belong neither to
 * knarr nor to a mirror of the primary.
 */
enum ownership ownership_of_backup(const struct known_places *, unsigned backup, const char *where,
    const struct place *, bool has_others, struct report *);

/* Return true if a recovery has cut off the place's last run, and no server has used it since. */
bool ownership_is_from_before_recovery(const struct marker *primary, const struct marker *found);
/* True for the present primary, and false for a disk that a recovery has replaced. */
bool ownership_is_primary(const struct marker *primary, const struct marker *found);

/* Returns REFUSED, with the sentence for PLACE_PROMOTED. */
enum outcome ownership_refuse_replaced(const char *backup, struct report *);

/* The facts about the primary that a start knows. */
struct known_primary {
    bool is_known;                  /* a server of this workspace ran before */
    char id[PLACE_ID_BYTES];        /* "": the primary had no marker, as in memory */
    char workspace[PLACE_ID_BYTES]; /* "": not recorded, as by 1.1 */
    uint64_t run_id;                /* of the last run */
    uint64_t next_run_id;           /* of a start that may have been interrupted; else run_id */
    uint64_t last_seq;              /* the end of the journal */
    uint64_t least_seq;             /* the files had this change at the last checkpoint */
};

enum start_action {
    START_CONTINUE,
    START_EMPTY,      /* a new workspace: an empty place */
    START_IMPORT,     /* a new workspace, with existing files */
    START_UNRECORDED, /* a server wrote these files, but the catalog is lost or older */
    START_REFUSE,     /* nothing was changed; the report has the reason */
};

/* Return true if the marker belongs to this workspace, though perhaps to its former primary. */
bool ownership_is_of_workspace(const struct known_primary *, const struct marker *);
enum start_action ownership_decide_start(const struct known_primary *, const char *where,
    const struct place *, struct report *);

/*
 * Returns REFUSED, with advice on how to leave START_UNRECORDED. `is_node`: the server is a node of
 * a cluster.
 */
enum outcome ownership_refuse_unrecorded(const struct known_primary *, const char *where,
    bool is_node, struct report *);
/* Returns REFUSED: the workspace is new and empty, but this backup has files. */
enum outcome ownership_refuse_empty_start(const char *where, const char *backup,
    const struct marker *, struct report *);

/* Ends a message about a lost primary or catalog, if a backup could take over. */
#define PROMOTION_ADVICE "To let a backup take over instead: " CMD "knarr promote NAME" CMD_END

#endif
