#include "gateway/wire/text.h"

#include "base/bytes.h"
#include "base/mtime.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

/*
 * Return true if the text is valid UTF-8.  A view may end in the middle of a character, and has no
 * final NUL.
 */
static bool
is_utf8(struct view text)
{
    json_t *json = json_stringn(text.at, text.length);

    json_decref(json);
    return json;
}

static size_t
character_length(struct view text, size_t at)
{
    for (size_t length = 1; length <= 4 && at + length <= text.length; length++)
        if (is_utf8((struct view){ text.at + at, length }))
            return length;
    return 0;
}

json_t *
text_json_of(struct view text)
{
    json_t *json = json_stringn(text.length ? text.at : "", text.length);
    struct bytes valid = { NULL, 0, 0 };

    if (json)
        return json;
    for (size_t at = 0; at < text.length;) {
        const size_t length = character_length(text, at);

        bytes_add(&valid, length ? (struct view){ text.at + at, length } : view_of("\xef\xbf\xbd"));
        at += length ? length : 1;
    }
    json = json_stringn_nocheck(valid.at, valid.length);
    bytes_free(&valid);
    return json;
}

json_t *
text_json(const char *text)
{
    return text_json_of(view_of(text));
}

void
text_date(char text[TEXT_BYTES], uint64_t mtime_ns)
{
    const time_t seconds = mtime_seconds(mtime_ns);
    struct tm parts;

    gmtime_r(&seconds, &parts);
    strftime(text, TEXT_BYTES, "%a, %d %b %Y %H:%M:%S GMT", &parts);
}

void
text_tag(char text[TEXT_BYTES], uint64_t mtime_ns, uint64_t size)
{
    snprintf(text, TEXT_BYTES, "\"%" PRIx64 "-%" PRIx64 "\"", mtime_ns, size);
}

bool
text_ends_with_slash(const char *text)
{
    return *text && text[strlen(text) - 1] == '/';
}

const char *
text_in(const json_t *value)
{
    return json_is_string(value) ? json_string_value(value) : "";
}

bool
is_among(const char *name, const char *names)
{
    const size_t length = strlen(name);

    for (const char *at = names; *at; at += strspn(at, " ")) {
        const size_t word = strcspn(at, " ");

        if (word == length && memcmp(at, name, length) == 0)
            return true;
        at += word;
    }
    return false;
}

const char *
unknown_member(json_t *object, const char *names)
{
    for (void *at = json_object_iter(object); at; at = json_object_iter_next(object, at))
        if (!is_among(json_object_iter_key(at), names))
            return json_object_iter_key(at);
    return NULL;
}
