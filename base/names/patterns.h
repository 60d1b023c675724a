#ifndef BASE_NAMES_PATTERNS_H
#define BASE_NAMES_PATTERNS_H

/*
 * patterns - matches paths against the patterns by which a user excludes files from an import or
 * from a watched folder.
 *
 * A pattern excludes an entry if it matches the end of the path, in whole names. A slash at the
 * start binds the pattern to the top, and a slash at the end to directories. The wildcards are
 * those of fnmatch(3). In a pattern with two stars in a row, wildcards also match slashes.
 *
 * A list of patterns ends with NULL, or is NULL. Paths are relative to the top of the tree.
 */

#include <stdbool.h>
#include <stdint.h>

bool patterns_match(char *const *patterns, const char *path, bool is_directory);
/* Like patterns_match(), but also true if a directory above the entry is excluded. */
bool patterns_exclude(char *const *patterns, const char *path, bool is_directory);

bool patterns_have(char *const *patterns, const char *pattern);
/* Append a copy of the pattern to a list on the heap, unless the list has it. */
void patterns_add(char ***patterns, const char *pattern);
/* Return the first pattern that `others` lacks, or NULL. */
const char *patterns_find_missing(char *const *patterns, char *const *others);
/* Return a number of 63 bits, never 0, that depends on neither order nor repetition. */
uint64_t patterns_digest(char *const *patterns);

#endif
