/*
 * s3_key - maps paths to object keys, compatible with OpenViking's buckets:
 *
 *     /default/a?b   ──▶  PREFIX/default/a!3Fb      see base/bucket/escaping.h
 *
 * OpenViking leaves control characters unescaped; knarr finds such files, too.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "base/names/percent.h"
#include "base/names/utf8.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

char *
key_of(const struct backend *self, const char *path, bool is_directory, struct report *report)
{
    const char *prefix = self->bucket->prefix;
    char *names = escaping_write(bucket_escaped(self->bucket), path + 1);
    char *key = memory_print("%s%s%s%s", prefix, *prefix ? "/" : "", names,
        is_directory && path[1] ? "/" : "");

    free(names);
    if (!utf8_is_valid(view_of(key)))
        report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "%s: %s has bytes that S3 cannot have in a key, and escaping is off for this bucket: "
            "its files were copied from a disk, or normalize_encoding_chars is empty",
            self->name, path_excerpt(path).text);
    else if (strlen(key) > KEY_MAX)
        report_set(report, REFUSED, CAUSE_INVALID_PATH,
            "%s: the key of %s has %zu bytes, and S3 allows %d", self->name,
            path_excerpt(path).text, strlen(key), KEY_MAX);
    else
        return key;
    free(key);
    return NULL;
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

    for (; *key && *bucket_escaped(self->bucket); key++) {
        const char digits[3] = { escaping_begins(key) ? key[1] : 'f',
            escaping_begins(key) ? key[2] : 'f' };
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
