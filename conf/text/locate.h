#ifndef CONF_TEXT_LOCATE_H
#define CONF_TEXT_LOCATE_H

/*
 * locate - finds the line of a JSON value in the text of ov.conf, for error messages.
 *
 * The JSON library does not store positions, so each message scans the text again. The text must be
 * valid JSON.
 */

#include "conf/text/problems.h"

/*
 * Return the line of a key or of a list element, from 1.  For a missing value, return the line of
 * the nearest existing parent.
 */
unsigned locate_line(struct view text, const struct json_path *);

/* Return the line of a byte in any text. */
unsigned locate_offset(struct view text, size_t offset);

/* Complain about each duplicate key in an object. */
void locate_duplicates(struct conf_reader *);

#endif
