#ifndef BACKENDS_PLACE_WALK_H
#define BACKENDS_PLACE_WALK_H

/*
 * walk - visits every file and directory below a path of a place, one entry at a time.
 *
 *     walk_init ──▶ walk_next* ──▶ WALK_OVER or WALK_FAILED ──▶ walk_fini
 *
 * The order is depth first: a directory before its entries, and names in byte order. The walk skips
 * internal names, paths longer than PATH_BYTES_MAX, and system entries at the top of a disk, such
 * as lost+found.
 *
 * A directory that vanishes during the walk counts as empty; only the start must exist. A directory
 * without permission to list is a failure, or WALK_DENIED with `reports_denied`.
 *
 * A walk needs memory for the names of each directory on its path.
 */

#include "backends/backend.h"

enum walk_step {
    WALK_ENTRY,  /* walk->path and walk->entry are the next entry */
    WALK_DENIED, /* skipped: walk->path may not be listed; see walk->report */
    WALK_OVER,
    WALK_FAILED, /* see walk->outcome and walk->report */
};

struct walk_level;

struct walk {
    /* Set by the owner between init and the first next. */
    bool reports_denied, shows_internal;
    bool reads_ahead;    /* for a walk to the end: see struct flat_listing */
    struct fiber *fiber; /* waits for the backend, as in backends/backend.h */

    /* Valid after WALK_ENTRY, until the next call. */
    char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 2];
    struct entry entry;

    enum outcome outcome;
    struct report report;
    struct bytes partial; /* the directories whose listing `is_partial`, each with a NUL */

    /* Private. */
    const struct backend_kind *kind;
    struct backend *backend;
    struct flat_listing flat;
    struct walk_level *levels;
    size_t level_count, level_capacity;
    bool descends; /* the next step enters the last returned entry */
};

void walk_init(struct walk *, const struct backend_kind *, struct backend *, const char *start);
void walk_fini(struct walk *);

enum walk_step walk_next(struct walk *);
void walk_prune(struct walk *); /* do not enter the directory just returned */

#endif
