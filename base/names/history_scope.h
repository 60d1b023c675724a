#ifndef BASE_NAMES_HISTORY_SCOPE_H
#define BASE_NAMES_HISTORY_SCOPE_H

/* history_scope - the values of `scope` in LIST_PAST. */

enum history_scope {
    SCOPE_PATH,
    SCOPE_CHILDREN,
    SCOPE_TREE,     /* all below the path */
    SCOPE_REMOVED,  /* the children that are gone now, each with its last version */
    SCOPE_VERSIONS, /* every change of the path, the newest first */
};

#endif
