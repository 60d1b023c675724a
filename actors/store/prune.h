#ifndef ACTORS_STORE_PRUNE_H
#define ACTORS_STORE_PRUNE_H

/*
 * prune - find the files of a backup that the primary does not have. Remove these files if a
 * recorded change removed them.
 *
 * Without a recorded change, no file is removed: each file is reported as an extra file. With a
 * recorded change, held files stay (catalog.h). No prune ever removes a file that the primary has.
 * So a backup keeps an acknowledged file while trees are compared.
 */

#include "backends/blocking.h"

struct prune {
    struct blocking place; /* of the backup */
    uint64_t seq;          /* identifies the removals for the backend, as in struct change */
    bool removes;          /* a recorded change removed the files */
    bool is_alone;         /* no other change runs on the backup meanwhile */
    struct view held;      /* NUL-terminated paths in the tree that stay in any case */

    void *context;
    /* DONE: the primary has a file at the path. IS_A_DIRECTORY: a directory with this mode. */
    enum outcome (*ask)(const struct prune *, const char *path, uint32_t *mode, struct report *);
    /* The primary does not have the path, but the path stays. Not called if `removes` is set. */
    void (*extra)(void *context, const char *path, const struct entry *);
    /* Only from prune_tree(): access is denied, and the whole tree at the path stays unchanged. */
    void (*passed)(void *context, const char *path, bool is_directory, const struct report *);
};

/*
 *     the primary has a file         a file stays; a later change brings the content;
 *                                    a directory on the backup is removed
 *     the primary has a directory    prune each name in the backup's directory;
 *                                    a file on the backup is removed
 *     the primary has nothing        remove the whole tree; at the start also prune_absent()
 *     access is denied               skip the path
 *
 * Empty directories are removed even without a recorded change.
 */
enum outcome prune_tree(const struct prune *, const char *path, struct report *);

/*
 * Make the backup match a path that the primary does not have. The removed file may have created
 * parent directories on the primary. The backup creates these directories, too.
 *
 *     the backup has the parent    remove the path; a directory only if empty
 *     the parent is missing,       ask the primary for each parent, upwards; create
 *       or is a file               the first existing directory, with its parents
 *
 * With `is_alone`, also remove the parents that become empty and that the primary does not have.
 */
enum outcome prune_absent(const struct prune *, const char *path, struct report *);

#endif
