#ifndef BASE_NAMES_PERCENT_H
#define BASE_NAMES_PERCENT_H

/*
 * percent - the percent-encoding of RFC 3986, for URLs and HTTP headers.
 */

#include "base/bytes.h"

/*
 * Append the text, with %HH for all bytes except letters, digits, "-._~" and the signs in
 * `unescaped`.
 */
void percent_encode(struct bytes *, struct view text, const char *unescaped);
/* Decode in place. False: a broken escape, or one for a NUL. */
bool percent_decode(char *text);

#endif
