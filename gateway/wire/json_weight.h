#ifndef GATEWAY_WIRE_JSON_WEIGHT_H
#define GATEWAY_WIRE_JSON_WEIGHT_H

/*
 * json_weight - estimates the memory for the values of a JSON text, before jansson parses the text.
 *
 * The three bytes `{},` become more than 200 bytes, so a limit on the length is not enough.  The
 * weight does not include the content of strings, which cannot be longer than the text.
 */

#include "base/view.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct json_weight { /* begins with zeros */
    uint64_t bytes;
    bool is_in_string, is_escaped;
};

/* Add the next piece of the text. */
void json_weight_add(struct json_weight *, struct view piece);

/* Estimate the memory for a value and for its text, including the content of strings. */
size_t json_weight_of(json_t *);

#endif
