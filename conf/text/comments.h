#ifndef CONF_TEXT_COMMENTS_H
#define CONF_TEXT_COMMENTS_H

/*
 * comments - comments and trailing commas in ov.conf, which JSON does not allow.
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

/* Return text on the heap, at most as long as `text`. NULL after a complaint. */
char *comments_blank(struct conf_reader *, struct view text, size_t *length);

#endif
