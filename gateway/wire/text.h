#ifndef GATEWAY_WIRE_TEXT_H
#define GATEWAY_WIRE_TEXT_H

/*
 * text - small helpers for handlers. They write file names, dates and ETags for an answer, and
 * check names against a list of allowed words.
 */

#include "base/view.h"

#include <jansson.h>
#include <stdint.h>

/* Make a JSON string.  Bytes that are not UTF-8 become U+FFFD. */
json_t *text_json(const char *text);
json_t *text_json_of(struct view);
const char *text_in(const json_t *); /* "" unless the value is a string */

enum { TEXT_BYTES = 64 };
/* Print the HTTP date of a time in nanoseconds since the epoch. */
void text_date(char text[TEXT_BYTES], uint64_t mtime_ns);
/* Print the ETag of a file, with quotes. */
void text_tag(char text[TEXT_BYTES], uint64_t mtime_ns, uint64_t size);

bool text_ends_with_slash(const char *); /* the text may be empty */

/* Return true if the name is one of `names`, which are separated by blanks. */
bool is_among(const char *name, const char *names);
/* Return the first member that is not among the names, or NULL. */
const char *unknown_member(json_t *object, const char *names);

#endif
