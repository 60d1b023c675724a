#ifndef BASE_NAMES_HISTORY_SCOPE_H
#define BASE_NAMES_HISTORY_SCOPE_H

/*
 * history_scope - the choices in a query about the files of earlier times, as for a restore. They
 * are the fields `scope` and `rows` of the message LIST_PAST (transport/messages/client.def).
 */

/* Which paths the query covers. */
enum history_scope {
    SCOPE_PATH,
    SCOPE_CHILDREN,
    SCOPE_TREE, /* all below the path */
};

/* Which rows it returns for each of them. */
enum history_rows {
    ROWS_AT_TIME, /* the row that the path had at the given time */
    ROWS_LAST,    /* the last file or directory at each path, even if it was removed since */
    ROWS_ALL,     /* every change of each path, the newest first */
    ROWS_ENDED,   /* like ROWS_LAST, but paths that exist now may be left out */
};

/* Thinning spares so many versions of a file from the start of each day, and from its end. */
enum { DAILY_VERSIONS = 3 };

#endif
