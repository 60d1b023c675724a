#ifndef ACTORS_READER_GLOB_H
#define ACTORS_READER_GLOB_H

/*
 * glob - matches relative paths against a pattern such as "docs/chapter-?/{text,notes}.*", for a
 * client's search (search.h).
 *
 *     *        zero or more bytes within a name
 *     ?        one character within a name
 *     [a-z_]   a character in the set; [!a-z] a character not in the set
 *     {a,b}    the pattern a or the pattern b
 *     **       as a whole component: zero or more directories; at the end: the
 *              whole subtree. Within a component: any bytes, including '/'
 *     \x       x itself
 *
 * A leading dot in a name is not special. A character is a UTF-8 sequence, or a single byte of
 * invalid UTF-8. PCRE2 does the matching, with the limits of pattern.h.
 */

#include "actors/reader/pattern.h"
#include "base/outcome.h"
#include "base/view.h"

enum { GLOB_BYTES_MAX = 4096 };

struct glob;

/* Compile. INVALID_ARGUMENT: the report names the error in the pattern and its position. */
enum outcome glob_open(struct glob **, struct view pattern, struct pause, struct report *);
void glob_close(struct glob **);

bool glob_matches(struct glob *, struct view path); /* relative: "src/a.c" */
/* False if no path below this directory can match. True can be a false positive. */
bool glob_reaches(struct glob *, struct view directory);
/* True if a path exceeded the limits, so an earlier result may be wrong. */
bool glob_gave_up(const struct glob *);

#endif
