#ifndef BASE_NAMES_HISTORY_SCOPE_H
#define BASE_NAMES_HISTORY_SCOPE_H

/* history_scope - which paths a LIST_PAST asks for, and which of their rows. */

enum history_scope {
    SCOPE_PATH,
    SCOPE_CHILDREN,
    SCOPE_TREE, /* all below the path */
};

enum history_rows {
    ROWS_AT_TIME,
    ROWS_LAST, /* the last file or directory at each path, even if it was removed since */
    ROWS_ALL,  /* every change of each path, the newest first */
};

#endif
