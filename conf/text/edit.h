/*
 * edit - reads or changes one value in the text of a configuration, and keeps all other bytes.
 *
 * Comments, layout and $VARIABLES stay, and plain JSON stays plain JSON.  A key is a path:
 *
 *     server.port        a member of an object
 *     items[1]           an element of a list, from 0
 *     items['usb']       the element with this "name"; in an object, the member with this key
 *     items[]            a new element at the end
 */

#ifndef KNARR_CONF_TEXT_EDIT_H
#define KNARR_CONF_TEXT_EDIT_H

#include "base/outcome.h"

#include <jansson.h>

/*
 * Set a key in *text, which is on the heap.  `value` is JSON; NULL removes the key.  Missing
 * parents are added, and may remain after a refusal.  Any text is safe, but only a valid text has a
 * valid result.
 */
enum outcome edit_text(char **text, const char *key, const char *value, struct report *);

/*
 * Return the value of a key as it is written, with its variables but without comments and blanks.
 * The caller frees it. NULL: the text has no such key.
 */
char *edit_get(const char *text, const char *key);

/*
 * Serialise like json_dumps() with each '$' escaped, so that no text is taken for a variable.  NULL
 * for NULL.
 */
char *edit_literal(json_t *take_json, size_t flags);

#endif
