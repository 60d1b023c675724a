#ifndef GATEWAY_WIRE_NAME_MATCH_H
#define GATEWAY_WIRE_NAME_MATCH_H

/*
 * name_match - compares a file's name with what a person has typed into a search field.
 *
 * The pattern may match any part of the name, whatever the case and the accents: "emilie" finds
 * "Émilie 2.jpg". `?` stands for one character and `*` for any number. A pattern that begins with
 * `*` must reach the end of the name, so that "*.c" does not find "page.css".
 */

#include <stddef.h>

/* Refuse a longer pattern: it would cost time for each name of a tree. */
constexpr size_t NAME_PATTERN_BYTES_MAX = 1000;

/* `name` is the last part of a path, without a URI's escapes. The empty pattern matches all. */
bool name_matches(const char *pattern, const char *name);

#endif
