/*
 * request - the HTTP parts of requests to an object store, and of the answers.
 */
#include "tests/sim/bucket/service.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

/* ---- requests ------------------------------------------------------------------------------- */

/* Decode escapes: "%2F" becomes a slash. */
static char *
decode(const char *text, size_t length)
{
    char *decoded = memory_copy(text, length), *to = decoded;

    for (size_t i = 0; i < length; i++) {
        char digits[3] = "";

        if (text[i] != '%' || length - i < 3) {
            *to++ = text[i];
            continue;
        }
        memcpy(digits, text + i + 1, 2);
        *to++ = (char) strtoul(digits, NULL, 16);
        i += 2;
    }
    *to = '\0';
    return decoded;
}

/* Copy and parse a call with a URL such as "http://store/b1/copy/a?list-type=2" */
void
asked_read(struct asked *asked, const struct http_call *call)
{
    const char *path = strchr(strstr(call->url, "//") + 2, '/') + 1;
    const char *key = path + strcspn(path, "/?"), *query = key + strcspn(key, "?");
    size_t count = 0;

    *asked = (struct asked){ .method = call->method };
    asked->place = (unsigned) strtoul(path + 1, NULL, 10);
    if (query > key + 1)
        asked->key = decode(key + 1, (size_t) (query - key - 1));
    asked->query = memory_print("%s", *query ? query + 1 : "");
    while (call->headers[count])
        count++;
    asked->headers = memory_new((count + 1) * sizeof *asked->headers);
    for (size_t i = 0; i < count; i++)
        asked->headers[i] = memory_print("%s", call->headers[i]);
    bytes_add(&asked->body, call->body);
}

void
asked_free(struct asked *asked)
{
    for (size_t i = 0; asked->headers[i]; i++)
        free(asked->headers[i]);
    free(asked->headers);
    free(asked->key);
    free(asked->query);
    bytes_free(&asked->body);
}

const char *
asked_header(const struct asked *asked, const char *name)
{
    const size_t length = strlen(name);

    for (char **header = asked->headers; *header; header++)
        if (strncasecmp(*header, name, length) == 0 && (*header)[length] == ':')
            return *header + length + strspn(*header + length, ": ");
    return NULL;
}

static const char *
find_value(const struct asked *asked, const char *name)
{
    const size_t length = strlen(name);
    const char *at = asked->query;

    while (at && (strncmp(at, name, length) != 0 || at[length] != '=')) {
        at = strchr(at, '&');
        at = at ? at + 1 : NULL;
    }
    return at ? at + length + 1 : NULL;
}

char *
asked_value(const struct asked *asked, const char *name)
{
    const char *value = find_value(asked, name);

    return value ? decode(value, strcspn(value, "&")) : NULL;
}

bool
asked_has(const struct asked *asked, const char *name)
{
    return find_value(asked, name);
}

/* ---- answers -------------------------------------------------------------------------------- */

void
answer_field(struct answer *answer, const char *name, const char *format, ...)
{
    struct field *field = &answer->fields[answer->field_count++];
    va_list args;

    field->name = memory_copy(name, strlen(name));
    va_start(args, format);
    if (vasprintf(&field->value, format, args) < 0)
        memory_exhausted();
    va_end(args);
}

void
answer_text(struct answer *answer, const char *format, ...)
{
    char *text;
    va_list args;

    va_start(args, format);
    if (vasprintf(&text, format, args) < 0)
        memory_exhausted();
    va_end(args);
    bytes_add(&answer->body, view_of(text));
    free(text);
}

void
answer_refuse(struct answer *answer, int status, const char *code)
{
    answer->status = status;
    answer->body.length = 0;
    answer_text(answer, "<Error><Code>%s</Code></Error>", code);
}

void
answer_free(struct answer *answer)
{
    while (answer->field_count > 0) {
        const struct field *field = &answer->fields[--answer->field_count];

        free(field->name);
        free(field->value);
    }
    bytes_free(&answer->body);
}

void
date_print(uint64_t ns, const char *format, char text[DATE_BYTES])
{
    const time_t time = (time_t) (ns / 1000000000);
    struct tm parts;

    gmtime_r(&time, &parts);
    strftime(text, DATE_BYTES, format, &parts);
}
