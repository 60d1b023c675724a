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

static int
digit_of(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}

bool
percent_decode(char *text)
{
    const char *from = text;

    while (*from) {
        if (*from == '%') {
            const int high = digit_of(from[1]), low = high < 0 ? -1 : digit_of(from[2]);

            if (low < 0 || high * 16 + low == 0)
                return false;
            *text++ = (char) (high * 16 + low);
            from += 3;
        } else {
            *text++ = *from++;
        }
    }
    *text = '\0';
    return true;
}
