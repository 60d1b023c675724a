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
service_request_read(struct service_request *request, const struct http_call *call)
{
    const char *path = strchr(strstr(call->url, "//") + 2, '/') + 1;
    const char *key = path + strcspn(path, "/?"), *query = key + strcspn(key, "?");
    size_t count = 0;

    *request = (struct service_request){ .method = call->method };
    request->place = (unsigned) strtoul(path + 1, NULL, 10);
    if (query > key + 1)
        request->key = decode(key + 1, (size_t) (query - key - 1));
    request->query = memory_print("%s", *query ? query + 1 : "");
    while (call->headers[count])
        count++;
    request->headers = memory_new((count + 1) * sizeof *request->headers);
    for (size_t i = 0; i < count; i++)
        request->headers[i] = memory_print("%s", call->headers[i]);
    bytes_add(&request->body, call->body);
}

void
service_request_free(struct service_request *request)
{
    for (size_t i = 0; request->headers[i]; i++)
        free(request->headers[i]);
    free(request->headers);
    free(request->key);
    free(request->query);
    bytes_free(&request->body);
}

const char *
service_request_header(const struct service_request *request, const char *name)
{
    const size_t length = strlen(name);

    for (char **header = request->headers; *header; header++)
        if (strncasecmp(*header, name, length) == 0 && (*header)[length] == ':')
            return *header + length + strspn(*header + length, ": ");
    return NULL;
}

static const char *
find_value(const struct service_request *request, const char *name)
{
    const size_t length = strlen(name);
    const char *at = request->query;

    while (at && (strncmp(at, name, length) != 0 || at[length] != '=')) {
        at = strchr(at, '&');
        at = at ? at + 1 : NULL;
    }
    return at ? at + length + 1 : NULL;
}

char *
service_request_value(const struct service_request *request, const char *name)
{
    const char *value = find_value(request, name);

    return value ? decode(value, strcspn(value, "&")) : NULL;
}

bool
service_request_has(const struct service_request *request, const char *name)
{
    return find_value(request, name);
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
