#ifndef ACTORS_STORE_PRUNE_H
#define ACTORS_STORE_PRUNE_H

/*
 * prune - find the files of a backup's tree that the primary does not have. Remove these files if a
 * recorded change removed them.
 *
 *     a path ──ask──▶ primary has a file        a file stays; a later change brings the content;
 *                                               a directory on the backup is removed
 *                     primary has a directory   ask for each name in the backup's directory;
 *                                               a file on the backup is removed
 *                     primary has nothing       remove the whole tree at the path
 *                     access is denied          skip the path
 *
 * Without a recorded change, no file is removed: each file is reported as an extra file. With a
 * recorded change, held files stay (catalog.h). Empty directories are removed in both cases. No
 * prune ever removes a file that the primary has. So a backup keeps an acknowledged file while
 * trees are compared.
 */

#include "backends/backend.h"

struct prune;

struct prune_caller {
    void *context;
    /* Ask what the primary has at the path. The answer comes later, through prune_heard(). */
    void (*ask)(void *context, const char *path);
    /* Access is denied. The whole tree at the path stays unchanged. */
    void (*passed)(void *context, const char *path, bool is_directory, const struct report *);
    /* The primary does not have the path, but the path stays. May be NULL if `removes` is set. */
    void (*extra)(void *context, const char *path, const struct entry *);
    /* The prune has ended. The callback may call prune_free(). */
    void (*ended)(void *context, enum outcome, const struct report *);
};

/*
 * `seq` identifies the removals for the backend, as in struct change. `removes`: a recorded change
 * removed the files. `held`: NUL-terminated paths in the tree that stay in any case. The caller
 * owns `held` and keeps it valid until the end.
 */
struct prune *prune_new(const struct backend_kind *, struct backend *, const char *path,
    uint64_t seq, bool removes, struct view held, const struct prune_caller *);
void prune_free(struct prune **);

void prune_begin(struct prune *);
const char *prune_asked(const struct prune *);  /* the path of the last `ask` */
bool prune_found_nothing(const struct prune *); /* the start path is not on the primary */
/* The primary's answer. DONE: a file. Otherwise see the cause; other failures end the prune. */
void prune_heard(struct prune *, enum outcome, const struct report *);

#endif
