/*
 * s3_key - maps paths to object keys, compatible with OpenViking's buckets:
 *
 *     /default/a?b   ──▶  PREFIX/default/a!3Fb      escapes characters that a service may reject
 *
 * OpenViking writes '!' unescaped, but reads "!41" as "A". To make every name reversible, knarr
 * escapes '!' before two hexadecimal digits. knarr also escapes bytes that XML or S3 cannot store:
 * control characters and invalid UTF-8. OpenViking leaves control characters unescaped; knarr finds
 * such files, too.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/names/percent.h"
#include "base/names/utf8.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

static bool
is_escape(const char *at)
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
key_fits_xml(const char *key)
{
    while (*key && !is_unfit(key, utf8_length(key)))
        key += utf8_length(key);
    return !*key;
}

/* The length of the next character in bytes. Sets `escapes` if the character must be escaped. */
static size_t
next(const struct bucket *bucket, const char *at, bool *escapes)
{
    const size_t length = utf8_length(at);
    const bool is_named = *bucket->escaped && strchr(bucket->escaped, *at);

    *escapes = is_unfit(at, length) || is_named || (*bucket->escaped && is_escape(at));
    return length ? length : 1;
}

static enum outcome
write_path(const struct backend *self, const char *path, struct bytes *out, struct report *report)
{
    while (*path) {
        bool escapes;
        const size_t length = next(self->bucket, path, &escapes);

        if (escapes && !*self->bucket->escaped)
            return report_set(report, REFUSED, CAUSE_INVALID_PATH,
                "%s: %s has bytes that S3 cannot have in a key, and normalize_encoding_chars is "
                "empty",
                self->name, path_excerpt(path).text);
        for (size_t i = 0; i < length && escapes; i++) {
            snprintf(bytes_more(out, 4), 4, "!%02X", (unsigned char) path[i]);
            out->length += 3;
        }
        if (!escapes)
            bytes_add(out, (struct view){ path, length });
        path += length;
    }
    return DONE;
}

char *
key_of(const struct backend *self, const char *path, bool is_directory, struct report *report)
{
    const char *prefix = self->bucket->prefix;
    struct bytes key = { NULL, 0, 0 };
    enum outcome outcome;

    bytes_add(&key, view_of(prefix));
    bytes_add(&key, view_of(*prefix ? "/" : ""));
    outcome = write_path(self, path + 1, &key, report);
    if (is_directory && path[1])
        bytes_add(&key, view_of("/"));
    if (outcome == DONE && key.length > KEY_MAX)
        outcome = report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "%s: the key of %s has %zu bytes, and S3 allows %d", self->name,
            path_excerpt(path).text, key.length, KEY_MAX);
    if (outcome != DONE) {
        bytes_free(&key);
        return NULL;
    }
    return bytes_text(&key);
}

bool
key_name(const struct backend *self, struct view part, char name[NAME_BYTES_MAX + 1])
{
    size_t length = 0;

    for (size_t i = 0; i < part.length; i++) {
        char digits[3] = "", byte = part.at[i];

        if (*self->bucket->escaped && part.length - i > 2 && is_escape(part.at + i)) {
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

struct view
key_parent(const char *key)
{
    size_t length = strlen(key);

    if (length > 0 && key[length - 1] == '/')
        length--;
    while (length > 0 && key[length - 1] != '/')
        length--;
    return (struct view){ key, length };
}

bool
key_to_openviking(const struct backend *self, char *key)
{
    char *to = key;
    bool is_other = false;

    for (; *key && *self->bucket->escaped; key++) {
        const char digits[3] = { is_escape(key) ? key[1] : 'f', is_escape(key) ? key[2] : 'f' };
        const unsigned long byte = strtoul(digits, NULL, 16);
        const bool is_control = byte < ' ' || byte == 0x7f;

        *to++ = is_control ? (char) byte : *key;
        key += is_control ? 2 : 0;
        is_other |= is_control;
    }
    if (is_other)
        *to = '\0';
    return is_other;
}

void
key_decode(char *key)
{
    char *to = key;

    for (; *key; key++) {
        char digits[3] = "";

        if (*key == '%' && isxdigit((unsigned char) key[1]) && isxdigit((unsigned char) key[2]) &&
            memcmp(key + 1, "00", 2) != 0) { /* NUL would end the string */
            memcpy(digits, key + 1, 2);
            *to++ = (char) strtoul(digits, NULL, 16);
            key += 2;
        } else {
            *to++ = *key == '+' ? ' ' : *key;
        }
    }
    *to = '\0';
}

char *
query_of(const char *name, ...)
{
    struct bytes query = { NULL, 0, 0 };
    va_list rest;

    va_start(rest, name);
    for (; name; name = va_arg(rest, const char *)) {
        const char *value = va_arg(rest, const char *);

        if (!value)
            continue;
        bytes_add(&query, view_of(query.length > 0 ? "&" : ""));
        bytes_add(&query, view_of(name));
        bytes_add(&query, view_of("="));
        percent_encode(&query, view_of(value), "");
    }
    va_end(rest);
    return bytes_text(&query);
}

char *
key_below(const char *key)
{
    return memory_print("%s%s", key, *key && key[strlen(key) - 1] != '/' ? "/" : "");
}
