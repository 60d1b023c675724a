#ifndef CLIENT_MIRROR_SQLITE_SNAPSHOT_H
#define CLIENT_MIRROR_SQLITE_SNAPSHOT_H

/*
 * snapshot - reads the parts of a SQLite database that a program may be writing, without a lock.
 *
 *     copy NAME ──▶ copy the other parts ──▶ read NAME again
 *
 * If NAME is the same both times, and no log has begun anew while we copied it, we have what a kill of
 * the program would have left between the two readings. We compare bytes as well as stamps, because
 * times may be coarse.
 *
 * An upload is too slow to fit between two checkpoints, so we copy into files without a name: in memory
 * if they are small, else in $TMPDIR or /var/tmp. But a NAME that has rested needs no copy, because
 * its stamp will show the next write. Check sqlite_snapshot_is_intact() after you have read that one.
 */

#include "base/names/database.h"
#include "client/mirror/copy_plan.h"
#include "client/mirror/local_source.h"
#include "client/mirror/sqlite/logs.h"

struct snapshot {
    struct snapshot_part {
        char *path;               /* below the top */
        char *whole_path;         /* for messages */
        bool exists;              /* as a regular file */
        struct local_source live; /* if it exists */
        bool is_copied;           /* at the last reading. Else `live` has the content */
        int copy;                 /* or -1 */
        bool is_copy_in_memory;
        uint64_t size, sum; /* of the content; of the copy as it was read */
    } parts[DATABASE_PARTS], bridge;
    struct copy_plan *plan;
};

enum snapshot_outcome {
    SNAPSHOT_TAKEN,
    SNAPSHOT_SPOILED, /* by a write; try again */
    SNAPSHOT_GONE,    /* NAME is no regular file any more */
    SNAPSHOT_FAILED,  /* the plan has the error */
};

void sqlite_snapshot_init(struct snapshot *, struct copy_plan *, const char *name);
void sqlite_snapshot_fini(struct snapshot *);
/* Read all parts, in place of an earlier reading. With `copies_main`, NAME gets a copy in any case. */
enum snapshot_outcome sqlite_snapshot_take(struct snapshot *, bool copies_main);
/* Make NAME self-contained (logs.h). Tells whether that has changed it. */
enum snapshot_outcome sqlite_snapshot_complete(struct snapshot *, bool *has_changed);
bool sqlite_snapshot_is_intact(const struct snapshot *);
/* Fill `bridge` with these pages of NAME, as a WAL. Without pages, it is empty. */
enum snapshot_outcome sqlite_snapshot_make_bridge(struct snapshot *, const struct sqlite_pages *);
/* Return the file that has the content of a part, or -1. */
int sqlite_snapshot_content(const struct snapshot_part *);
/* Open the content of a part that exists, or of the bridge. False: see errno. */
bool sqlite_snapshot_open(const struct snapshot *, const struct snapshot_part *,
    struct local_source *);

#endif
