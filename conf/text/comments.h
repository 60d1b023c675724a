#ifndef CONF_TEXT_COMMENTS_H
#define CONF_TEXT_COMMENTS_H

/*
 * comments - removes comments and trailing commas from the text of ov.conf before it is parsed,
 * because JSON does not allow them.
 *
 *     "items": [
 *         "a", // to the end of the line, or between the two marks of C
 *         "b",
 *     ]
 *
 * Blanks replace comments and commas, so values keep their lines and columns. Strings stay
 * unchanged.
 */

#include "conf/text/problems.h"

/* Return a text on the heap, at most as long as `text`. NULL: the reader has got an error. */
char *comments_blank(struct conf_reader *, struct view text, size_t *length);

#endif
