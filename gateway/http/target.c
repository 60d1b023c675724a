#include "gateway/http/target.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

static int
digit_of(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    if (c >= 'a' && c <= 'f')
        return c - 'a' + 10;
    if (c >= 'A' && c <= 'F')
        return c - 'A' + 10;
    return -1;
}

/* Decodes in place.  False: a broken escape, or a NUL. */
static bool
decode(char *text, bool is_query)
{
    const char *from = text;

    while (*from) {
        if (*from == '%') {
            const int high = digit_of(from[1]), low = high < 0 ? -1 : digit_of(from[2]);

            if (low < 0 || high * 16 + low == 0)
                return false;
            *text++ = (char) (high * 16 + low);
            from += 3;
        } else {
            *text++ = is_query && *from == '+' ? ' ' : *from;
            from++;
        }
    }
    *text = '\0';
    return true;
}

static const char *
path_problem(const char *path)
{
    const char *part = path;

    if (*path != '/')
        return "the path does not begin with a slash";
    for (const char *at = path; *at; at++)
        if ((unsigned char) *at < 0x20 || *at == 0x7f)
            return "the path has a control character";
    while (*part == '/') {
        const size_t length = strcspn(++part, "/");

        if ((length == 1 || length == 2) && strncmp(part, "..", length) == 0)
            return "the path has a part '.' or '..'";
        part += length;
    }
    return NULL;
}

static const char *
parse_query(struct target *self, char *query)
{
    char *rest = query, *part;

    while ((part = strsep(&rest, "&"))) {
        char *value = strchr(part, '=');

        if (!*part)
            continue;
        if (self->count == PARAMETERS_MAX)
            return "the query has too many parameters";
        if (value)
            *value++ = '\0';
        if (!decode(part, true) || (value && !decode(value, true)))
            return "the query has a broken escape";
        self->parameters[self->count++] = (struct parameter){ part, value ? value : "" };
    }
    return NULL;
}

/* "http://host:port/path" is valid, too, and proxies use this form. */
static char *
without_host(char *text)
{
    char *host = strncmp(text, "http://", 7) == 0 ? text + 7 : NULL;

    return host && strchr(host, '/') ? strchr(host, '/') : text;
}

const char *
target_parse(struct target *self, const char *raw)
{
    char *path, *query;

    *self = (struct target){ .text = memory_copy(raw, strlen(raw)), .path = "" };
    path = without_host(self->text);
    query = strchr(path, '?');
    if (query)
        *query++ = '\0';
    if (!decode(path, false))
        return "the path has a broken escape";
    self->path = path;
    if (path_problem(path))
        return path_problem(path);
    return query ? parse_query(self, query) : NULL;
}

void
target_fini(struct target *self)
{
    free(self->text);
    self->text = NULL;
}
