#ifndef GATEWAY_WEBDAV_LOCK_TABLE_H
#define GATEWAY_WEBDAV_LOCK_TABLE_H

/*
 * lock_table - the write locks of WebDAV (RFC 4918, sections 6 and 7), in the gateway's memory.
 *
 * A lock *covers* its path and, if it is deep, everything below. A client *holds* a lock if it is
 * the user who took it, and names its token. Paths have slashes between their names, and none at
 * the end. Any thread may call these functions.
 *
 * The table also knows the changes that are under way, and grants no lock against them. Otherwise:
 *
 *     1. Bob's PUT finds no lock, and goes to the server.
 *     2. Ann gets a lock, and reads the old text.
 *     3. Bob's PUT succeeds. Ann saves, and replaces a text that she has never seen.
 */

#include "base/outcome.h"
#include "base/view.h"

#include <stdint.h>

#define LOCK_SCHEME "opaquelocktoken:" /* the start of each token */

enum {
    LOCK_TOKEN_BYTES = 64,
    LOCK_SECONDS_MAX = 600,          /* so long can an editor that has crashed hold up others */
    LOCK_USER_BYTES_MAX = 4 << 20,   /* of memory, for all locks of a user */
    LOCK_TABLE_BYTES_MAX = 64 << 20, /* and of all users */
    LOCK_SHARERS_MAX = 32,           /* shared locks that overlap */
};

struct lock {
    char token[LOCK_TOKEN_BYTES];
    const char *path;
    const char *user;
    const char *owner; /* the client's description of itself */
    bool is_deep, is_shared, is_directory;
    uint64_t until_ms; /* of clock_ms() */
};

struct lock_client {
    const void *request; /* only compared */
    const char *user;
    const char *tokens; /* a text with each token in <> */
};

/* What a change of a path alters. */
enum lock_reach {
    ALTERS_SELF = 1,
    ALTERS_PARENT = 2, /* the name appears in its directory, or disappears */
    ALTERS_MEMBERS = 4,
};

/* Look at a lock. Must not call the table. */
typedef void lock_visitor(void *context, const struct lock *);

struct lock_table *lock_table_new(void);
void lock_table_free(struct lock_table **);

/* Add a copy of the lock. The cause of a failure is CAUSE_CONFLICT or CAUSE_NO_SPACE. */
enum outcome lock_table_grant(struct lock_table *, const struct lock *, struct report *);
/* Set the end of a lock that covers the path, and visit it. False: the client holds none. */
bool lock_table_refresh(struct lock_table *, const struct lock_client *, const char *path,
    uint64_t until_ms, lock_visitor *, void *context);
/*
 * End the lock with this token that covers the path. `user` NULL: of any user. The cause of a
 * failure is CAUSE_CONFLICT or CAUSE_PERMISSION_DENIED.
 */
enum outcome lock_table_release(struct lock_table *, const char *path, struct view token,
    const char *user, struct report *);
/* End the locks below a path, and with ALTERS_SELF those on the path itself. */
void lock_table_forget(struct lock_table *, const char *path, enum lock_reach);
/* Visit and free the locks that have ended. Until then, they count against the limits. */
void lock_table_sweep(struct lock_table *, lock_visitor *, void *context);

/* Visit each lock that covers the path. */
void lock_table_visit(struct lock_table *, const char *path, lock_visitor *, void *context);
bool lock_table_has_token(struct lock_table *, const char *path, struct view token);

/* Note a change as under way, unless it alters what others have locked. */
enum outcome lock_table_begin_change(struct lock_table *, const struct lock_client *,
    const char *path, enum lock_reach, struct report *);
/* End all changes of a request, if it has any. */
void lock_table_end_changes(struct lock_table *, const void *request);

#endif
