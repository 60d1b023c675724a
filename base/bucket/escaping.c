#include "base/bucket/escaping.h"

#include "base/bytes.h"
#include "base/names/utf8.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool
escaping_begins(const char *at)
{
    return at[0] == '!' && isxdigit((unsigned char) at[1]) && isxdigit((unsigned char) at[2]);
}

/* Return true for invalid UTF-8, a control character, U+FFFE and U+FFFF: XML forbids them. */
static bool
is_unfit(const char *at, size_t length)
{
    const unsigned char first = (unsigned char) *at;
    const bool is_control = first < ' ' || first == 0x7f;
    const bool is_noncharacter =
        length == 3 && memcmp(at, "\xef\xbf", 2) == 0 && (unsigned char) at[2] >= 0xbe;

    return length == 0 || is_control || is_noncharacter;
}

bool
escaping_fits_xml(const char *text)
{
    while (*text && !is_unfit(text, utf8_length(text)))
        text += utf8_length(text);
    return !*text;
}

static bool
needs_escape(const char *escaped, const char *at)
{
    return *escaped &&
        (strchr(escaped, *at) || *at == '\\' || escaping_begins(at) ||
            is_unfit(at, utf8_length(at)));
}

char *
escaping_write(const char *escaped, const char *path)
{
    struct bytes out = { NULL, 0, 0 };

    while (*path) {
        const size_t length = utf8_length(path) > 0 ? utf8_length(path) : 1;
        const bool escapes = needs_escape(escaped, path);

        for (size_t i = 0; i < length && escapes; i++) {
            snprintf(bytes_more(&out, 4), 4, "!%02X", (unsigned char) path[i]);
            out.length += 3;
        }
        if (!escapes)
            bytes_add(&out, (struct view){ path, length });
        path += length;
    }
    return bytes_text(&out);
}

bool
escaping_read(const char *escaped, struct view part, char name[NAME_BYTES_MAX + 1])
{
    size_t length = 0;

    for (size_t i = 0; i < part.length; i++) {
        char digits[3] = "", byte = part.at[i];

        if (*escaped && part.length - i > 2 && escaping_begins(part.at + i)) {
            memcpy(digits, part.at + i + 1, 2);
            byte = (char) strtoul(digits, NULL, 16);
            i += 2;
        }
        if (length == NAME_BYTES_MAX || byte == '\0' || byte == '/')
            return false;
        name[length++] = byte;
    }
    name[length] = '\0';
    return length > 0 && strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
}
