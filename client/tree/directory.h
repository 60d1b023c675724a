#ifndef CLIENT_TREE_DIRECTORY_H
#define CLIENT_TREE_DIRECTORY_H

/*
 * directory - makes the directories of a user's tree (writer.h), and finishes them.
 *
 * A new directory gets its metadata at once, so that a kill leaves it usable. Two things have to wait
 * for the end: its time, which each new entry changes, and the loss of any of its owner's rights, which
 * we need for writing and have only *lent* to her.
 *
 * A function that returns a descriptor opens it with O_PATH, and returns -1 with errno for a failure.
 */

#include "client/tree/local.h"
#include "client/tree/metadata/access.h"
#include "client/tree/metadata/metadata.h"
#include "client/tree/tasks.h"

/* The directories of one command. Set `tasks`, and leave the rest zero. */
struct directories {
    struct tasks
        *tasks;     /* their next sync covers a new name; with nullptr, the caller syncs that */
    bool stay_open; /* their owners keep the lent rights, for another run */
    struct bytes unfinished;
    int sync_error;
};

struct new_directory {
    struct tree_file file; /* a missing top has an empty `below`, and goes by its `path` */
    const struct metadata *metadata; /* or nullptr, and then `mode` and `access` count */
    mode_t mode;
    struct stored_access access;

    /* The results. If somebody else was faster, her directory is not new, and stays as it is. */
    bool is_new;
    unsigned shortfalls; /* see metadata_apply() */
};

/* Create a directory with all rights for its owner, unless it exists, and open it. */
int directory_make(struct directories *, struct new_directory *);
/* The same in two steps, for a caller that must examine the very parent that we write into. */
int directory_open_parent(struct tree_file);
int directory_make_in(struct directories *, int parent, struct new_directory *);

/*
 * Create the missing directories above an entry, for which we have no metadata. One that lies directly
 * in the top gets `first_mode`, and the umask applies. Return 0 or an errno.
 */
int directory_make_parents(struct tree_file, mode_t first_mode, mode_t mode);

/* Note a directory for the end, in any order. With an `mtime_ns` of 0, its time stays. A file works, too. */
void directory_finish_later(struct directories *, const char *below, uint64_t mtime_ns,
    mode_t lent_rights);

typedef void directory_failed(void *context, const char *below, int error);

/*
 * Set the times, take back the lent rights, sync, and empty the list. `on_failure`, which may be nullptr,
 * hears of each mode that we cannot set. A refused time is no error. Return 0, or the errno of a sync.
 */
int directories_finish(struct directories *, int top_fd, directory_failed *on_failure,
    void *context);

#endif
