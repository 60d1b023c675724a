#include "base/names/percent.h"

static bool
is_unreserved(unsigned char c)
{
    const bool is_digit = c >= '0' && c <= '9';
    const bool is_letter = (c | 32) >= 'a' && (c | 32) <= 'z';
    const bool is_mark = c == '-' || c == '.' || c == '_' || c == '~';

    return is_digit || is_letter || is_mark;
}

void
percent_encode(struct bytes *into, struct view text, const char *unescaped)
{
    static const char digits[] = "0123456789ABCDEF";
    char *end = bytes_more(into, 3 * text.length + 1);

    for (size_t i = 0; i < text.length; i++) {
        const unsigned char c = (unsigned char) text.at[i];

        if (is_unreserved(c) || (c && strchr(unescaped, c))) {
            *end++ = (char) c;
        } else {
            *end++ = '%';
            *end++ = digits[c >> 4];
            *end++ = digits[c & 15];
        }
    }
    into->length = (size_t) (end - into->at);
}
