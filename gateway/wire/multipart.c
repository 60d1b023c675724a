#include "gateway/wire/multipart.h"

#include "base/memory.h"

#include <ctype.h>
#include <stdio.h>

enum { HEADERS_MAX = 8 << 10, WINDOW = 1 << 20, PARTS_MAX = 32 };

#define WRONG(text) report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "form: " text)

bool
form_delimiter(const char *type, char delimiter[DELIMITER_BYTES])
{
    const char *begin = type ? strcasestr(type, "boundary=") : NULL;
    size_t length;

    if (!begin || strncasecmp(type, "multipart/", strlen("multipart/")) != 0)
        return false;
    begin += strlen("boundary=");
    length = *begin == '"' ? strcspn(++begin, "\"") : strcspn(begin, "; \t");
    if (length == 0 || length > BOUNDARY_MAX)
        return false;
    snprintf(delimiter, DELIMITER_BYTES, "\r\n--%.*s", (int) length, begin);
    return true;
}

/* Find the text at or after `from`.  False: the text is missing. */
static bool
search(const struct upload *upload, uint64_t from, const char *text, uint64_t *found)
{
    const size_t length = strlen(text);
    char *window = memory_new(WINDOW);
    const char *hit = NULL;
    ssize_t got = (ssize_t) length;

    while (!hit && got >= (ssize_t) length) {
        got = upload_read(upload, from, window, WINDOW);
        hit = got > 0 ? memmem(window, (size_t) got, text, length) : NULL;
        if (hit)
            *found = from + (uint64_t) (hit - window);
        from += got > 0 ? (uint64_t) got - (length - 1) : 0;
    }
    free(window);
    return hit;
}

struct view
form_parameter(const char *headers, const char *name)
{
    for (const char *at = strcasestr(headers, name); at; at = strcasestr(at + 1, name)) {
        const char *value = at + strlen(name);
        const bool is_quoted = *value == '"';

        if (at > headers && !isalpha((unsigned char) at[-1]) && at[-1] != '*')
            return (struct view){ value + is_quoted,
                strcspn(value + is_quoted, is_quoted ? "\"\r" : "; \r") };
    }
    return (struct view){ headers, 0 };
}

enum outcome
form_find_part(const struct upload *upload, const char *type, const char *name, uint64_t *offset,
    uint64_t *length, struct report *report)
{
    char delimiter[DELIMITER_BYTES], headers[HEADERS_MAX + 1];
    uint64_t at = 0, end;

    if (!form_delimiter(type, delimiter))
        return WRONG("the Content-Type is not multipart/form-data with a boundary");
    if (!search(upload, 0, delimiter + 2, &at))
        return WRONG("the boundary is not in the body");
    at += strlen(delimiter + 2);
    for (int i = 0; i < PARTS_MAX; i++) {
        const ssize_t got = upload_read(upload, at, headers, HEADERS_MAX);
        const char *blank;

        headers[got > 0 ? got : 0] = '\0';
        blank = strstr(headers, "\r\n\r\n");
        if (strncmp(headers, "--", 2) == 0 || !blank)
            break;
        at += (uint64_t) (blank + 4 - headers);
        headers[blank - headers] = '\0';
        if (!search(upload, at, delimiter, &end))
            return WRONG("the end of the body is missing");
        if (view_is(form_parameter(headers, "name="), name)) {
            *offset = at;
            *length = end - at;
            return DONE;
        }
        at = end + strlen(delimiter);
    }
    return WRONG("the part that is wanted is missing");
}
