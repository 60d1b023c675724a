#ifndef BASE_NAMES_BASE64_H
#define BASE_NAMES_BASE64_H

/*
 * base64 - the standard alphabet of RFC 4648, with padding and without line breaks.
 */

#include <sys/types.h>

#include "base/view.h"

/* Write four characters for each begun group of three bytes, and a NUL. */
void base64_encode(char *text, const void *bytes, size_t count);

/* Return the same text on the heap. */
char *base64_text(struct view bytes);

/*
 * Decode the text, and return the number of bytes; -1 for malformed text.  `bytes` needs space for
 * three bytes for each four characters, also for the padding.
 */
ssize_t base64_decode(void *bytes, struct view text);

#endif
