#include "base/names/shell.h"

#include "base/names/utf8.h"

#include <stdio.h>
#include <string.h>

/* A reader would take a full stop or a comma at the end for a part of the sentence. */
static bool
is_plain(const char *text)
{
    const size_t length =
        strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%+,-./:=@_");

    return length > 0 && !text[length] && !strchr(".,", text[length - 1]);
}

static bool
is_printable(const char *text)
{
    while (*text && utf8_printable_length(text) > 0)
        text += utf8_printable_length(text);
    return !*text;
}

struct shell_word
shell_word(const char *text)
{
    const bool needs_escapes = !is_printable(text);
    const char *quote = is_plain(text) ? "" : "'";
    struct shell_word word;
    char *end = word.text + sprintf(word.text, "%s%s", needs_escapes ? "$" : "", quote);

    for (size_t i = 0; text[i] && i < PATH_MAX; i++) {
        const unsigned char byte = (unsigned char) text[i];

        if (needs_escapes && (byte < ' ' || byte > '~' || byte == '\'' || byte == '\\'))
            end += sprintf(end, "\\x%02x", byte);
        else if (byte == '\'')
            end = stpcpy(end, "'\\''");
        else
            *end++ = text[i];
    }
    strcpy(end, quote);
    return word;
}
