#include "transport/flat.h"

#include <stdint.h>

/* Read a big-endian number of `width` bytes. */
static size_t
length_at(const uint8_t *at, size_t width)
{
    size_t length = 0;

    for (size_t i = 0; i < width; i++)
        length = length << 8 | at[i];
    return length;
}

/* Return the size of an element, or 0 for a type that knarr never sends. */
static inline size_t
element_size(const uint8_t *at, size_t left)
{
    static const uint8_t number[] = { 1, 2, 4, 8 }; /* after 0xcc..0xcf */
    size_t width;

    if (at[0] <= 0x7f) /* a small number */
        return 1;
    if (at[0] >= 0xa0 && at[0] <= 0xbf) /* a short text */
        return 1 + (size_t) (at[0] & 0x1f);
    if (at[0] >= 0xcc && at[0] <= 0xcf)
        return 1 + (size_t) number[at[0] - 0xcc];
    if (at[0] >= 0xc4 && at[0] <= 0xc6) /* bytes */
        width = (size_t) 1 << (at[0] - 0xc4);
    else if (at[0] >= 0xd9 && at[0] <= 0xdb) /* a longer text */
        width = (size_t) 1 << (at[0] - 0xd9);
    else
        return 0;
    if (left <= width)
        return 0;
    return 1 + width + length_at(at + 1, width);
}

bool
flat_begin(struct view *bytes, size_t *elements)
{
    const uint8_t *at = (const uint8_t *) bytes->at;
    const bool is_short = bytes->length >= 1 && (at[0] & 0xf0) == 0x90;

    if (!is_short && (bytes->length < 3 || at[0] != 0xdc))
        return false;
    *elements = is_short ? at[0] & 0x0fu : length_at(at + 1, 2);
    *bytes = view_after(*bytes, is_short ? 1 : 3);
    return true;
}

struct flat_element
flat_next(struct view *bytes)
{
    const uint8_t *at = (const uint8_t *) bytes->at;
    const size_t size = bytes->length > 0 ? element_size(at, bytes->length) : 0;
    const struct view whole = { bytes->at, size };

    if (size == 0 || size > bytes->length)
        return (struct flat_element){ .type = FLAT_OTHER };
    *bytes = view_after(*bytes, size);
    if (at[0] <= 0x7f || (at[0] >= 0xcc && at[0] <= 0xcf))
        return (struct flat_element){ FLAT_NUMBER,
            .number = size == 1 ? at[0] : length_at(at + 1, size - 1) };
    if (at[0] >= 0xc4 && at[0] <= 0xc6)
        return (struct flat_element){ .type = FLAT_BYTES };
    return (struct flat_element){ FLAT_TEXT,
        .text = view_after(whole, at[0] <= 0xbf ? 1 : 1 + (1u << (at[0] - 0xd9))) };
}

size_t
flat_size(struct view bytes, size_t elements_max)
{
    struct view rest = bytes;
    size_t elements;

    if (!flat_begin(&rest, &elements) || elements > elements_max)
        return 0;
    for (; elements > 0; elements--) {
        const size_t size =
            rest.length > 0 ? element_size((const uint8_t *) rest.at, rest.length) : 0;

        if (size == 0 || size > rest.length)
            return 0;
        rest = (struct view){ rest.at + size, rest.length - size };
    }
    return bytes.length - rest.length;
}
