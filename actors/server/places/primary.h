#ifndef ACTORS_SERVER_PLACES_PRIMARY_H
#define ACTORS_SERVER_PLACES_PRIMARY_H

/*
 * primary - a start judges the primary's place before it opens the journal.
 *
 *     look ──▶ judge_primary() ──▶ a life for this run, in the marker and in the catalog
 *       ▲           │
 *       │           ├── the catalog is older than the files: it is set aside
 *       │           └── stop: nothing was changed
 *       └── every 5 s while the place does not answer
 *
 * The order of durable writes:
 *
 *     catalog: next life ──▶ marker: one more life ──▶ catalog: life ──▶ markers of backups
 *
 * A crash or a failed write at any step leaves a marker that ends with one of the two lives in the
 * catalog.  A start that cannot write the marker continues in the life of the last run.  The next
 * start removes the unused life from the marker.
 */

#include "actors/catalog/catalog.h"
#include "actors/server/places/workspace.h"
#include "backends/place/judge.h"
#include "conf/conf.h"

/*
 * `primary` gets the marker with the life of this run.  Change numbers continue above `since`.
 * RETRY: the place does not answer.  REFUSED: the server must not start.
 */
enum outcome primary_begin(const struct conf *, struct workspace *, struct marker *primary,
    uint64_t *since, struct report *);

/* Judges like primary_begin(), and changes nothing. The workspace need not exist. */
enum outcome primary_check(const struct conf *, struct workspace *, struct report *);

/* "HOST:WORKSPACE", in one line: the name of this server in messages of other servers. */
void primary_print_user(const struct conf *, char used_by[MARKER_USER_BYTES]);

/* Reads what the workspace knows about the primary, and changes nothing. */
enum outcome primary_know(const struct conf *, struct workspace *, struct known_primary *,
    struct report *);

/* True if this backup was configured when the catalog was lost. */
bool primary_has_older_backup(struct catalog *, const char *backup);

/* Removes the life of a failed start from a marker in memory.  No backup has that life. */
void primary_drop_unused_life(struct catalog *, struct marker *);

/*
 * The operator's command: the current files at the primary's place are the primary's files from now
 * on.
 */
enum outcome primary_accept(const struct conf *, struct workspace *, struct report *);

/* REFUSED: the server of another workspace uses the primary's directory. */
enum outcome primary_lock(const struct conf *, struct workspace *, struct report *);

/* Commits the catalog of a restore, and writes the primary's marker. */
struct restore_target;
enum outcome primary_note_restored(const struct conf *, struct restore_target *, struct report *);

#endif
