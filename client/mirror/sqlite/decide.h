#ifndef CLIENT_MIRROR_SQLITE_DECIDE_H
#define CLIENT_MIRROR_SQLITE_DECIDE_H

/*
 * decide - the pure decisions about the copy of a SQLite database. upload.h explains the idea.
 */

#include "base/names/database.h"

#include <stddef.h>
#include <stdint.h>

/* What has changed while we read NAME, then the other parts, and then NAME again. */
struct reading_facts {
    bool main_has_changed; /* its stamp or its bytes */
    bool wal_has_new_header;
    bool journal_was_hot, journal_has_changed;
};

/* Return true if what we have read is what a kill of the program would have left. */
bool sqlite_reading_counts(struct reading_facts);

struct part_facts {
    bool is_local;        /* we have read it, and it belongs into the copy */
    bool is_excluded;     /* so the server's file is not ours to remove */
    bool is_stored;       /* the server has a file there */
    bool is_stored_empty; /* and that has no bytes */
    bool is_equal;        /* the two have the same bytes */
    bool needs_upload;    /* even so: for its time, or because the server wants it */
    bool is_protected;    /* the server's bytes must stay */
};

enum sqlite_action {
    SQLITE_BRIDGE, /* replace the server's WAL with one that fits both NAMEs */
    SQLITE_EMPTY,  /* replace the server's log with a file without bytes */
    SQLITE_SEND,
    SQLITE_REMOVE,
};

struct sqlite_steps {
    struct sqlite_step {
        enum sqlite_action action;
        enum database_part part;
    } at[2 * DATABASE_PARTS];
    size_t count;
    bool is_held; /* a protected part differs, so there are no steps */
};

/* Return the steps that bring the server's set up to date. Each must end before the next begins. */
struct sqlite_steps sqlite_decide_steps(const struct part_facts[static DATABASE_PARTS]);

/* A database has changed under every reading since some time. */
struct busy_facts {
    uint64_t busy_ms;
    bool is_awaited; /* by `knarr wait` */
    bool is_named;   /* in the status already */
};

/* Return true if the status names it. */
bool sqlite_names_busy(struct busy_facts);

#endif
