#include "base/names/utf8.h"

static bool
is_forbidden(const unsigned char *at)
{
    const bool is_overlong = (at[0] == 0xe0 && at[1] < 0xa0) || (at[0] == 0xf0 && at[1] < 0x90);
    const bool is_surrogate = at[0] == 0xed && at[1] > 0x9f;
    const bool is_beyond_unicode = at[0] == 0xf4 && at[1] > 0x8f;

    return is_overlong || is_surrogate || is_beyond_unicode;
}

size_t
utf8_length(const char *text)
{
    const unsigned char *at = (const unsigned char *) text;
    size_t length;

    if (at[0] < 0x80)
        return 1;
    if (at[0] < 0xc2 || at[0] > 0xf4)
        return 0;
    length = at[0] < 0xe0 ? 2 : at[0] < 0xf0 ? 3 : 4;
    for (size_t i = 1; i < length; i++)
        if ((at[i] & 0xc0) != 0x80)
            return 0;
    return is_forbidden(at) ? 0 : length;
}

unsigned
utf8_code_point(const char *text)
{
    const size_t length = utf8_length(text);
    unsigned point = (unsigned char) *text & (length > 1 ? 0x7fU >> length : 0xffU);

    for (size_t i = 1; i < length; i++)
        point = point << 6 | ((unsigned char) text[i] & 0x3fU);
    return point;
}

/*
 * U+2028 and U+2029 separate lines. The others after them are the embeddings, overrides and isolates of
 * Unicode's bidirectional algorithm.
 */
size_t
utf8_printable_length(const char *text)
{
    const unsigned point = utf8_code_point(text);
    const bool is_control = point < ' ' || (point >= 0x7f && point < 0xa0) ||
        (point >= 0x2028 && point <= 0x202e) || (point >= 0x2066 && point <= 0x2069);

    return is_control ? 0 : utf8_length(text);
}

void
utf8_make_printable(char *text)
{
    for (char *at = text; *at; at += utf8_length(at))
        if (utf8_printable_length(at) == 0)
            *at = '?';
}

bool
utf8_is_valid(struct view text)
{
    size_t length = 1;

    for (size_t at = 0; at < text.length && length > 0; at += length)
        length = utf8_length(text.at + at);
    return length > 0;
}
