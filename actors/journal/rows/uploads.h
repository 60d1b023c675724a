#ifndef ACTORS_JOURNAL_ROWS_UPLOADS_H
#define ACTORS_JOURNAL_ROWS_UPLOADS_H

/*
 * uploads - finds the unfinished multipart uploads of S3 clients. Their parts are ordinary files on
 * the primary, in one directory for each account, and take space until the upload ends.
 */

#include "actors/journal/core/context.h"

/* Find the directory of uploads in the next account. Begin with an empty `after`. */
bool uploads_next(struct journal *, char after[PATH_BYTES_MAX + 3], char path[PATH_BYTES_MAX + 1]);

/* Return the account whose uploads take the most space, on the heap; NULL if there are none. */
char *uploads_find_largest(struct journal *, uint64_t *bytes);

#endif
