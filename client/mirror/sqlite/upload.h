#ifndef CLIENT_MIRROR_SQLITE_UPLOAD_H
#define CLIENT_MIRROR_SQLITE_UPLOAD_H

/*
 * upload - sends a SQLite database so that the server always has a state that the database had.
 *
 * SQLite trusts any log that it finds, and the server changes one file at a time. So we take a
 * snapshot (snapshot.h), and keep two rules:
 *
 *     1. The server's NAME is self-contained (logs.h).
 *     2. A log on the server fits that NAME.
 *     3. No step takes the server back to an earlier state.
 *
 * If NAME is unchanged, only the logs go. Otherwise no order of the two files is safe: either WAL would
 * corrupt the other NAME, and the old NAME alone lacks the commits of its WAL. So we first send a *bridge*:
 * a WAL with the pages in which the new NAME differs from the old one. It fits both, and gives the state
 * of the new NAME with either.
 *
 *     old NAME, old WAL ──▶ old NAME, bridge ──▶ new NAME, bridge ──▶ new NAME, new WAL
 *
 * Tests: databases_story.py.
 */

#include "base/names/database.h"
#include "client/mirror/copy_plan.h"

struct sqlite_upload {
    /* Set by the caller. The plan's `known_stamp` is about NAME, and `resends` about all parts. */
    struct copy_plan *plan;
    const char *name;
    const struct knarr_write_options *options;
    bool gives_up_copy; /* the primary would take a placeholder for its copy of NAME */
    bool is_excluded[DATABASE_PARTS], is_protected[DATABASE_PARTS];

    /* Results. */
    struct sqlite_result {
        struct copy_item item; /* `needs_copy`: it was sent */
        bool is_local, is_stored;
    } parts[DATABASE_PARTS];
    bool is_in_use; /* it has logs, or has not rested */
};

enum sqlite_outcome {
    SQLITE_UPLOAD_DONE,
    SQLITE_UPLOAD_HELD,   /* a protected part differs, so nothing was sent */
    SQLITE_UPLOAD_GONE,   /* NAME is no regular file any more */
    SQLITE_UPLOAD_BUSY,   /* every reading was spoiled. The plan has the error */
    SQLITE_UPLOAD_FAILED, /* likewise */
};

/* May take seconds, even for a small database. */
enum sqlite_outcome sqlite_upload(struct sqlite_upload *);
void sqlite_upload_fini(struct sqlite_upload *);

#endif
