#ifndef ACTORS_SERVER_PLACES_PRIMARY_H
#define ACTORS_SERVER_PLACES_PRIMARY_H

/*
 * primary - a start checks the primary's place before it opens the journal.
 *
 *     read ──▶ decide the start ─▶ the id of this run, in the marker and in the catalog
 *       ▲           │
 *       │           └── stop: nothing was changed
 *       └── every 5 s while the place does not answer
 *
 * A start without a catalog, or with one that is older than the files, would take whatever is on
 * the primary for the truth, and copy a damaged file over its good copies. So it stops, and leaves
 * the work to a recovery, which has the hashes from the manifests. The configuration alone decides
 * this, because a backup that is unmounted, slow or at a worker still has its manifest. Only if no
 * backup keeps a manifest does the start import the files.
 *
 * The order of durable writes:
 *
 *     catalog: next run ──▶ marker: one more run ──▶ catalog: run ──▶ markers of backups
 *
 * A crash or a failed write at any step leaves a marker that ends with one of the two runs in the
 * catalog.  A start that cannot write the marker keeps the id of the last run.  The next
 * start removes the unused run from the marker.
 */

#include "actors/catalog/catalog.h"
#include "actors/server/places/workspace.h"
#include "backends/place/ownership.h"
#include "base/health/remedy.h"
#include "conf/conf.h"

#define DEAD_DISK_ADVICE                                         \
    "If the primary's disk is dead: stop the server" HOW_TO_STOP \
    ", replace the disk, and run " CMD "knarr recover" CMD_END

/*
 * Check the primary, and record a new run. `primary` gets the marker that includes this run.
 * Change numbers continue above `since`. RETRY: the place does not answer. REFUSED: the server must
 * not start. `is_promoted`: by `knarr cluster switch`.
 */
enum outcome primary_begin(const struct conf *, struct workspace *, bool is_promoted,
    struct marker *primary, uint64_t *since, struct report *);

/* Decide like primary_begin(), but change nothing. The workspace need not exist. */
enum outcome primary_check(const struct conf *, struct workspace *, struct report *);
/*
 * Return true if the primary and its catalog are both there, and fit together. Either one in an
 * unknown format counts as intact, so that no promotion gives up its changes.
 */
bool primary_is_intact(const struct conf *, struct workspace *);
/* Only compare the encryption of the files with the configuration. A server may be running. */
enum outcome primary_check_encryption(const struct conf *, struct report *);

/* "HOST:WORKSPACE", in one line: the name of this server in messages of other servers. */
void primary_print_user(const struct conf *, char used_by[MARKER_USER_BYTES]);

/* Read what the workspace knows about the primary, and change nothing. */
enum outcome primary_load_known(const struct conf *, struct workspace *, struct known_primary *,
    struct report *);

/* Record the ids in the primary's marker. The caller commits. */
void primary_note_ids(struct catalog *, const struct marker *);
void primary_read_id(struct catalog *, char id[PLACE_ID_BYTES]); /* "": none is recorded */
/* True if the catalog has recorded the workspace of this marker. 1.1 recorded none. */
bool primary_has_workspace(struct catalog *, const struct marker *);

/* True if this backup was configured when the catalog was lost. */
bool primary_has_older_backup(struct catalog *, const char *backup);
/* Free the name of a promoted backup, so that a new, empty disk may take it. */
void primary_forget_older_backup(struct catalog *, const char *backup);

/* Remove the run of a failed start from a marker in memory.  No backup has that run. */
void primary_drop_unused_run(struct catalog *, struct marker *);

/* The operator's command: begin a new catalog with whatever is at the primary's place now. */
enum outcome primary_accept(const struct conf *, struct workspace *, struct report *);

/* Lock the primary's directory. REFUSED: the server of another workspace has the lock. */
enum outcome primary_lock(const struct conf *, const struct conf_backend *, struct workspace *,
    struct report *);

/* Commit the catalog of a recovery, and write the primary's marker. */
struct recovery_destination;
enum outcome primary_commit_recovery(const struct conf *, struct recovery_destination *,
    struct report *);

#endif
