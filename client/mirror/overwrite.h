#ifndef CLIENT_MIRROR_OVERWRITE_H
#define CLIENT_MIRROR_OVERWRITE_H

/*
 * overwrite - decides whether a copy replaces an entry that the target already has. The comparison
 * of two trees (copy_plan.h) and the watcher of a folder collect the facts, and act on the answer.
 *
 * The functions are pure.  A costly fact, such as equal content, is no input at first: the result
 * tells the caller when that fact is needed.
 */

#include <stdbool.h>

/* ---- the copy of a tree --------------------------------------------------------------------- */

enum entry_type { TYPE_NONE, TYPE_FILE, TYPE_DIRECTORY, TYPE_LINK, TYPE_SPECIAL };

struct copy_facts {
    enum entry_type source, target;
    bool has_same_size, has_same_time;
};

enum copy_action {
    COPY_CREATE,
    COPY_KEEP,
    COPY_REPLACE,
    COPY_REPLACE_IF_DIFFERENT, /* by the hash of the content */
    COPY_BLOCKED,              /* only one side is a directory; the copy replaces at most a link */
};

enum copy_action overwrite_for_copy(struct copy_facts);

/* ---- a file was renamed in a watched folder -------------------------------------------------- */

struct rename_facts {
    bool has_moved_locally;  /* the old name is free, and the new name exists */
    bool is_stored;          /* the server has a file under the old name */
    bool is_stored_complete; /* that file has the local size and time */
};

enum rename_action {
    RENAME_SKIP, /* no: each name is compared and copied on its own */
    RENAME_IF_TARGET_IS_FREE,
    RENAME_AND_REPLACE,
};

/* Decide whether the server repeats the rename, which saves an upload. */
enum rename_action overwrite_for_rename(struct rename_facts);

#endif
