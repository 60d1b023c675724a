#ifndef CONF_TEXT_PLAIN_JSON_H
#define CONF_TEXT_PLAIN_JSON_H

/*
 * plain_json - a JSON string for a text with any bytes, such as a file name.
 */

#include "base/memory.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

/*
 * Return the text as a JSON string. jansson refuses text that is not UTF-8. In such a text, every
 * byte above 127 becomes '?'.
 */
static inline json_t *
plain_json(const char *text)
{
    json_t *value = json_string(text);
    char *plain;

    if (value)
        return value;
    plain = memory_copy(text, strlen(text));
    for (char *at = plain; *at; at++)
        if (*at & 0x80)
            *at = '?';
    value = json_string(plain);
    free(plain);
    return value;
}

#endif
