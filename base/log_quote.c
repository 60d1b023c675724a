/*
 * Quoting of text from outside, and the reverse. The quote, the backslash, control characters and
 * invalid UTF-8 are escaped. Control characters include U+0080 to U+009F: some terminals obey them.
 */

#include "base/log.h"
#include "base/log_internal.h"
#include "base/names/utf8.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { QUOTE_BYTES = 1024, QUOTES = 8 };

static int
hex_digit(char c)
{
    const char *const digits = "0123456789abcdef";
    const char *found = c ? strchr(digits, c) : NULL;

    return found ? (int) (found - digits) : -1;
}

char
log_unquote(const char **at)
{
    const char *text = *at;

    if (text[0] == '\\' && text[1] == 'x' && hex_digit(text[2]) >= 0 && hex_digit(text[3]) >= 0) {
        *at += 4;
        return (char) (hex_digit(text[2]) * 16 + hex_digit(text[3]));
    }
    if (text[0] == '\\' && text[1]) {
        *at += 2;
        return text[1] == 'n' ? '\n' : text[1] == 't' ? '\t' : text[1];
    }
    *at += 1;
    return *text;
}

static bool
is_control(const char *at)
{
    const unsigned char first = (unsigned char) at[0];

    return first < 0x20 || first == 0x7f || (first == 0xc2 && (unsigned char) at[1] < 0xa0);
}

/* Copy or escape a character. Returns its length in `at`. */
static size_t
quote_one(char into[8], const char *at)
{
    const size_t length = utf8_length(at);

    if (length == 0 || is_control(at)) {
        snprintf(into, 8, "\\x%02x", (unsigned) (unsigned char) *at);
        return 1;
    }
    snprintf(into, 8, "%s%.*s", *at == '"' || *at == '\\' ? "\\" : "", (int) length, at);
    return length;
}

const char *
log_quote(const char *text)
{
    static _Thread_local char quotes[QUOTES][QUOTE_BYTES];
    static _Thread_local unsigned turn;
    char *const quoted = quotes[turn++ % QUOTES];
    const char *const rest = "...\"";
    size_t length = 0;
    char one[8];

    quoted[length++] = '"';
    for (const char *at = text; *at;) {
        at += quote_one(one, at);
        if (length + strlen(one) + strlen(rest) >= QUOTE_BYTES) {
            strcpy(quoted + length, rest);
            return quoted;
        }
        strcpy(quoted + length, one);
        length += strlen(one);
    }
    strcpy(quoted + length, "\"");
    return quoted;
}
