#ifndef ACTORS_RECOVERY_STAGES_H
#define ACTORS_RECOVERY_STAGES_H
/*
 * stages - keeps the last large writes of a primary whose journal is gone.
 *
 * A large write is answered once its stage and its record are durable. The link that gives the stage
 * its path is not, because a replay can repeat it. Without that journal:
 *
 *     1. A client writes a large file, and the primary's disk drops out a moment later.
 *     2. A recovery goes on with another disk, and reuses the workspace.
 *     3. The old disk returns. We look at its paths, find nothing unreplicated, and say OK.
 *
 * So a stage that has no name in the tree counts as an unreplicated file (backends/place/aside.h). A
 * recovery that can still read the journal leaves a list in the workspace, which tells us more:
 *
 *     NUMBER        the server has this write, or a later one
 *     NUMBERPATH    the write of this path did not come back
 *
 * Each entry ends with a NUL, and the last one about a stage counts. Another layout must raise the
 * catalog's format.
 *
 * Test: the_last_large_write_is_rescued_from_its_stage, in unreplicated_story.py.
 */

#include "actors/catalog/catalog.h"
#include "backends/backend.h"

/* Add an entry, unless `stage` is no stage. `lacking_path` may be empty. */
void stages_list_add(struct bytes *list, const char *stage, const char *lacking_path);
/* Append the entries to the list in `directory`, which is {workspace}/.knarr, and sync it. */
enum outcome stages_list_save(const struct bytes *entries, const char *directory, struct report *);

struct stage_search {
    struct blocking primary;
    struct keys *keys;       /* or NULL */
    const char *directory;   /* that may have a list; or NULL */
    struct catalog *catalog; /* or NULL */
    bool lacks_files;        /* else the server has the content of all its visible rows */
    /* Only with a catalog: return true if a backup has the write with this content and time. */
    bool (*is_in_history)(void *context, struct fiber *, const char *owner,
        const struct fingerprint *, uint64_t mtime_ns);
    void *context;
};

/* Give these stages their names as unreplicated files, and flush the primary. */
enum outcome stages_keep(const struct stage_search *, struct report *);

#endif
