#ifndef CONF_TEXT_EXPAND_H
#define CONF_TEXT_EXPAND_H

/*
 * expand - replaces $NAME and ${NAME} in the text of ov.conf by values from the environment, before
 * the text is parsed.
 *
 * In a JSON string, a value must not contain quotes, backslashes or control characters. Outside of
 * strings, a value must be a complete JSON value. So a variable cannot add a key or close an object
 * unnoticed. References to unset variables stay unchanged. Line numbers stay the same.
 * The variables of secrets.h come from their own file.
 */

#include "conf/text/problems.h"

enum { CONF_BYTES_MAX = 1 << 20 };

/* Return text on the heap with a NUL at the end, and *length. NULL: the result is too large. */
char *expand(struct conf_reader *, struct view text, size_t *length);

/*
 * Warn of each unset variable in the settings that knarr uses; with NULL, in the whole text. The
 * variables in OpenViking's other settings are often set only for OpenViking.
 */
void expand_warn_of_unset(struct conf_reader *, const json_t *used);

/*
 * Return a copy of a secret from the expanded text, on the heap. A secret with a reference to an
 * unset variable shrinks to that reference, for secret_is_unset(). But a password may have a '$':
 * in the middle of a secret, a name without braces counts only in capitals.
 *
 * If the secret stands in the file itself, `where` goes to conf->secrets, unless it is NULL.
 */
char *expand_secret(struct conf_reader *, const struct json_path *where, const char *secret);

#endif
