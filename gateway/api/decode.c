#include "gateway/api/decode.h"

#include "base/bytes.h"

#include <iconv.h>
#include <stdint.h>

/* Convert the text to UTF-8.  NULL: the text has another encoding. */
static json_t *
decode_as(const char *encoding, struct view text)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    struct bytes decoded = { NULL, 0, 0 };
    size_t left = text.length, capacity = 3 * text.length + 4;
    char *from = (char *) (uintptr_t) text.at, *into = bytes_more(&decoded, capacity);
    json_t *json = NULL;

    if (converter == (iconv_t) -1) { /* unknown to this system */
        bytes_free(&decoded);
        return NULL;
    }
    if (iconv(converter, &from, &left, &into, &capacity) != (size_t) -1 && left == 0)
        json = json_stringn(decoded.at, (size_t) (into - decoded.at));
    iconv_close(converter);
    bytes_free(&decoded);
    return json;
}

/* Convert Latin-1 to UTF-8.  This cannot fail.  Every byte is a Latin-1 character. */
static json_t *
decode_latin(struct view text)
{
    struct bytes decoded = { NULL, 0, 0 };
    json_t *json;

    for (size_t i = 0; i < text.length; i++) {
        const unsigned char byte = (unsigned char) text.at[i];
        const char two[] = { (char) (0xc0 | byte >> 6), (char) (0x80 | (byte & 0x3f)) };

        bytes_add(&decoded,
            byte < 0x80 ? (struct view){ text.at + i, 1 } : (struct view){ two, 2 });
    }
    json = json_stringn(decoded.at, decoded.length);
    bytes_free(&decoded);
    return json;
}

json_t *
decode_text(struct view text)
{
    json_t *json = json_stringn(text.at, text.length);

    if (!json)
        json = decode_as("GBK", text);
    return json ? json : decode_latin(text);
}
