#ifndef BASE_NAMES_UTF8_H
#define BASE_NAMES_UTF8_H

/* utf8 - checks that bytes are well-formed UTF-8. */

#include "base/view.h"

/* The length of the well-formed UTF-8 character at `text`, or 0 (RFC 3629). */
size_t utf8_length(const char *text);

/*
 * The same, but 0 also for a character that a terminal might obey, that ends a line, or that turns the
 * text after it around. All code that shows a name decides by this function.
 */
size_t utf8_printable_length(const char *text);

/* Replace each byte that is not part of a printable character by '?'. */
void utf8_make_printable(char *text);

/* Return the number of the well-formed character at `text`. */
unsigned utf8_code_point(const char *text);

/* The text must be a part of a string with a final NUL. */
bool utf8_is_valid(struct view text);

#endif
