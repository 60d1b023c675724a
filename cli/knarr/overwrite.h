#ifndef CLI_KNARR_OVERWRITE_H
#define CLI_KNARR_OVERWRITE_H

/*
 * overwrite - decides whether a command replaces an existing file.
 *
 * The functions are pure.  A costly fact, such as equal content, is no input at first: the result
 * tells the caller when that fact is needed.
 */

#include <stdbool.h>

/* ---- import, put -r and get -r --------------------------------------------------------------- */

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

/* ---- restore --at ---------------------------------------------------------------------------- */

enum content_match { CONTENT_NOT_COMPARED, CONTENT_SAME, CONTENT_DIFFERENT };

/*
 * The primary's present entry, at the path of an earlier file.  A failed read counts as different.
 */
struct rollback_facts {
    bool may_overwrite; /* --overwrite */
    bool is_directory;
    bool has_same_size;         /* as the earlier file */
    enum content_match earlier; /* with the earlier file */
    enum content_match backup;  /* with the backup's present copy */
};

enum rollback_action {
    ROLLBACK_COMPARE_EARLIER, /* set `earlier`, and ask again */
    ROLLBACK_COMPARE_BACKUP,  /* set `backup`, and ask again */
    ROLLBACK_UNCHANGED,
    ROLLBACK_KEEP_DIRECTORY,
    ROLLBACK_KEEP_CHANGED,
    ROLLBACK_KEEP_ONLY_COPY,
    ROLLBACK_REPLACE,
};

enum rollback_action overwrite_for_rollback(struct rollback_facts);

/* ---- a file was renamed in a watched folder -------------------------------------------------- */

struct rename_facts {
    bool has_moved_locally;  /* the old name is free, and the new name exists */
    bool is_stored;          /* the server has a file under the old name */
    bool is_stored_complete; /* that file has the local size and time */
};

enum rename_action {
    RENAME_SKIP, /* the comparison of both names does the work */
    RENAME_IF_TARGET_IS_FREE,
    RENAME_AND_REPLACE,
};

enum rename_action overwrite_for_rename(struct rename_facts);

#endif
