#ifndef BASE_NAMES_PATTERNS_H
#define BASE_NAMES_PATTERNS_H

/*
 * patterns - the excludes of an import or a watched folder.
 *
 * A pattern excludes an entry if it matches the end of the path, in whole names. A slash at the
 * start binds the pattern to the top, and a slash at the end to directories. The wildcards are those
 * of fnmatch(3). In a pattern with two stars in a row, wildcards also match slashes.
 *
 * A list of patterns ends with NULL, or is NULL. Paths are relative to the top of the tree.
 */

#include <stdbool.h>

bool patterns_match(char *const *patterns, const char *path, bool is_directory);
/* Like patterns_match(), but also true if a directory above the entry is excluded. */
bool patterns_exclude(char *const *patterns, const char *path, bool is_directory);

bool patterns_have(char *const *patterns, const char *pattern);

#endif
