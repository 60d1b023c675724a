#ifndef BASE_NAMES_UTF8_H
#define BASE_NAMES_UTF8_H

/* utf8 - checks that bytes are well-formed UTF-8. */

#include "base/view.h"

/* The length of the well-formed UTF-8 character at `text`, or 0 (RFC 3629). */
size_t utf8_length(const char *text);

/* The text must be a part of a string with a final NUL. */
bool utf8_is_valid(struct view text);

#endif
